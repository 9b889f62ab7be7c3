import type { SitePrompt } from '../../compute/data/examples/site-prompt.ts'
import { openTokenizer, type TokenizerConfig } from '../../compute/data/tokenizers/open-tokenizer.ts'
import { networkOf } from '../../compute/decoder/network-of.ts'
import type { TokenGenerator } from '../../compute/generate/token-generator.ts'
import { expertsOf } from '../../compute/models/registry.ts'
import { isSequenceModel } from '../../compute/models/sequence-model.ts'
import { emptySoftPrompt } from '../../compute/models/soft-prompt.ts'
import type { ExpertAccess, Trainer } from '../../compute/trainer/trainer.ts'
import { usage } from '../../core/errors.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { type GeneratorInit, generatorOf } from '../../pretrained/open-model.ts'
import { type AnyModel, isStreamed, loadWhole, merged } from '../../pretrained/streamed-model.ts'
import { promptedModel, streamBase } from '../adapters/adapted-model.ts'
import { growingAdapter } from '../adapters/growing-adapter.ts'
import { textModelOf } from '../checkpoint/checkpoint-model.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { NewestParameters } from './newest-parameters.ts'
import { runLanguageModel } from './run-language-model.ts'

export interface TrainedModelInit {
  specification: RunSpecification
  /** The run's tokenizer, with the path of this machine's copy. @default as the specification names it */
  tokenizer?: TokenizerConfig
  trainer: Pick<Trainer, 'layout' | 'snapshot' | 'slice' | 'stage' | 'systemMessage' | 'promptTraits' | 'expert'>
}

export type TrainedLanguageModel = AnyModel & {
  /** Puts the trainer's newest parameters into `memory`, or into the adapter. Calls must not overlap. */
  read(): Promise<unknown>
}

/**
 * Opens the language model that a peer is training, for `--serve`, with room for a copy of its parameters: see
 * `NewestParameters`.
 * @param site the site's prompt and pinned expert; give them only for a model that stays at this site
 * @throws MurmurError `USAGE` if it is no language model, or the peer holds only a stage, a slice or some experts
 */
export async function trainedLanguageModel(
  init: TrainedModelInit,
  site?: SitePrompt & { expert?: Pick<ExpertAccess, 'read'> | undefined },
): Promise<TrainedLanguageModel> {
  const { specification, trainer } = init
  const { data } = specification
  const config = init.tokenizer ?? (data.kind === 'text' ? data.tokenizer : undefined)
  const { layout, slice, stage } = trainer
  if (slice || stage || expertsOf(specification.model) !== undefined) {
    throw usage(
      '--serve needs the whole model, but this peer holds only a stage, a slice or some experts: use `murmur serve` after training',
    )
  }
  const { kind } = specification.model
  if (specification.model.kind === 'adapter') {
    const base = await streamBase(specification, site)
    if (specification.model.virtualTokens) {
      const prompt = emptySoftPrompt(base.model, specification.model.virtualTokens)
      return { ...promptedModel(base, prompt), read: () => trainer.snapshot(0, prompt.values) }
    }
    return { ...base, ...growingAdapter(base.model, specification.model, trainer, site?.expert) }
  }
  const notText = () => usage(`--serve needs a language model, such as gpt, but this run's model is of kind ${kind}`)
  if (!config) throw notText()
  const tokenizer = await openTokenizer(config, process.cwd())
  const model = await textModelOf(specification, tokenizer)
  if (!isSequenceModel(model)) throw notText()
  const memory = { layout, parameters: sharedFloats(layout.length) }
  const opened = runLanguageModel(specification, { model, memory, tokenizer }, site)
  return { ...opened, read: () => trainer.snapshot(0, memory.parameters) }
}

/**
 * Returns a generator that begins each request with the trainer's newest parameters.
 * @throws MurmurError see `generatorOf`
 */
export async function followTraining(model: TrainedLanguageModel, init: GeneratorInit): Promise<TokenGenerator> {
  if (isStreamed(model) && !model.base.outlined && !networkOf(model.settings, model.model.vocabulary)) {
    // Without a KV cache there is no place for an adapter beside the weights.
    const whole = await loadWhole(model)
    const { layout, parameters } = whole.memory
    const read = (): Promise<void> => model.read().then(() => merged(model).read(layout, parameters, layout))
    return await followTraining({ ...whole, read }, init)
  }
  const generator = await generatorOf(
    model,
    isStreamed(model) ? { ...init, isLive: true } : { ...init, weights: 'float32' },
  )
  return new NewestParameters({ generator, read: model.read })
}
