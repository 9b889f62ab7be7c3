type Class<Init extends unknown[], Instance> = new (...init: Init) => Instance

/** What a module's users can reach, which of classes is only their public part. */
type Public<Module> = {
  [Name in keyof Module]: Module[Name] extends Class<infer Init, infer Instance>
    ? Class<Init, Pick<Instance, keyof Instance>>
    : Module[Name]
}

type StandIn<Original, Port extends Partial<Public<Original>>> = Port

/** Each module of this folder with the one that it replaces in browsers. It does not compile where their types differ. */
export type StandIns = [
  StandIn<typeof import('../../compute/data/documents/document-files.ts'), typeof import('./document-files.ts')>,
  StandIn<typeof import('../../compute/data/files/node-readers.ts'), typeof import('./node-readers.ts')>,
  StandIn<typeof import('../../compute/data/paths/find-documents.ts'), typeof import('./find-documents.ts')>,
  StandIn<typeof import('../../compute/data/personal/read-rules.ts'), typeof import('./read-rules.ts')>,
  StandIn<typeof import('../../peer/shards/open-hosting.ts'), typeof import('./open-hosting.ts')>,
  StandIn<typeof import('../../compute/data/images/idx.ts'), typeof import('./images.ts')>,
  StandIn<typeof import('../../compute/data/images/read-image-folders.ts'), typeof import('./images.ts')>,
  StandIn<typeof import('../../compute/data/tokenizers/read-tokenizer.ts'), typeof import('./read-tokenizer.ts')>,
  StandIn<typeof import('../../compute/data/tokens/token-cache.ts'), typeof import('./token-cache.ts')>,
  StandIn<typeof import('../../compute/decoder/quantized-weights.ts'), typeof import('./quantized-weights.ts')>,
  StandIn<typeof import('../../compute/engine/eager/eager-engine.ts'), typeof import('./eager-engine.ts')>,
  StandIn<typeof import('../../compute/engine/fusion/fused-session.ts'), typeof import('./fused-session.ts')>,
  StandIn<typeof import('../../compute/engine/probe.ts'), typeof import('./probe.ts')>,
  StandIn<typeof import('../../compute/engine/runtime.ts'), typeof import('./runtime.ts')>,
  StandIn<typeof import('../../compute/engine/survey.ts'), typeof import('./survey.ts')>,
  StandIn<typeof import('../../compute/engine/tfjs-gradients.ts'), typeof import('./tfjs-gradients.ts')>,
  StandIn<typeof import('../../compute/models/load-module.ts'), typeof import('./module-model.ts')>,
  StandIn<typeof import('../../compute/models/module-model.ts'), typeof import('./module-model.ts')>,
  StandIn<typeof import('../../core/machine/machine-share.ts'), typeof import('./machine-share.ts')>,
  StandIn<typeof import('../../core/machine/collect-garbage.ts'), typeof import('./collect-garbage.ts')>,
  StandIn<typeof import('../../core/bytes/copy-bytes.ts'), typeof import('./copy-bytes.ts')>,
  StandIn<typeof import('../../core/time/next-turn.ts'), typeof import('./next-turn.ts')>,
  StandIn<typeof import('../../core/machine/processor-time.ts'), typeof import('./processor-time.ts')>,
  StandIn<typeof import('../../core/time/run-within.ts'), typeof import('./run-within.ts')>,
  StandIn<typeof import('../../core/bytes/sha256.ts'), typeof import('./sha256.ts')>,
  StandIn<typeof import('../../core/threads/thread.ts'), typeof import('./thread.ts')>,
  StandIn<typeof import('../../compute/trainer/open-expert.ts'), typeof import('./open-expert.ts')>,
  StandIn<typeof import('../../exchange/sparse/device-work.ts'), typeof import('./device-work.ts')>,
  StandIn<typeof import('../../compute/trainer/shard-trainer.ts'), typeof import('./shard-trainer.ts')>,
  StandIn<typeof import('../../compute/trainer/pytorch-replica.ts'), typeof import('./pytorch-replica.ts')>,
  StandIn<typeof import('../../exchange/power-sgd/summing-averager.ts'), typeof import('./summing-averager.ts')>,
  StandIn<typeof import('../../network/access/signatures.ts'), typeof import('./signatures.ts')>,
  StandIn<typeof import('../../network/libp2p/carriers.ts'), typeof import('./carriers.ts')>,
  StandIn<typeof import('../../network/libp2p/ice/open-session.ts'), typeof import('./open-session.ts')>,
  StandIn<typeof import('../../network/libp2p/key-file.ts'), typeof import('./key-file.ts')>,
  StandIn<typeof import('../../network/libp2p/lanes.ts'), typeof import('./lanes.ts')>,
  StandIn<typeof import('../../network/logged-transport.ts'), typeof import('./logged-transport.ts')>,
  StandIn<typeof import('../../peer/training/recording/transfers.ts'), typeof import('./transfers.ts')>,
  StandIn<typeof import('../../core/machine/free-memory.ts'), typeof import('./free-memory.ts')>,
  StandIn<
    typeof import('../../peer/common-model/masked-gradient-model.ts'),
    typeof import('./masked-gradient-model.ts')
  >,
  StandIn<typeof import('../../peer/training/report/judge-answers.ts'), typeof import('./judge-answers.ts')>,
  StandIn<typeof import('../../run/model/trainer-folders.ts'), typeof import('./trainer-folders.ts')>,
  StandIn<typeof import('../../compute/trainer/time-backends.ts'), typeof import('./time-backends.ts')>,
]
