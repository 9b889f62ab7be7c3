import { openTokenizer } from '../../compute/data/tokenizers/open-tokenizer.ts'
import { adaptedLayers } from '../../compute/models/adapter.ts'
import { adapterChanges } from '../../compute/models/adapter-changes.ts'
import type { ModelPart, SequenceModel } from '../../compute/models/model.ts'
import { baseStages, cutStages } from '../../compute/models/stages.ts'
import { copyTensors, tensorValues } from '../../compute/replica/named-tensors.ts'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { splitIndexOf, splitShardName } from '../../core/model/shard-layout.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import type { StagedModel } from '../../pretrained/blocks/staged-model.ts'
import type { DescribedModel } from '../../pretrained/load-model.ts'
import { type StreamedModel, streamModel } from '../../pretrained/streamed-model.ts'
import { storedSitePrompt } from '../adapters/stored-system-message.ts'
import { trainedChat } from '../adapters/trained-chat.ts'
import { wholeModel } from '../checkpoint/complete-model.ts'
import type { OpenedCheckpoint } from '../checkpoint/open-checkpoint.ts'
import { runLanguageModel } from '../model/run-language-model.ts'
import { describeBase } from './cached-model-path.ts'

/** Returns the index of the stage whose parameters a checkpoint holds. */
export const heldIndex = ({ state }: OpenedCheckpoint): number => splitIndexOf(state.hosts?.[0] ?? '') ?? 0

/**
 * Opens the one stage that a checkpoint of a run with `stages` holds. It needs neither the other stages' checkpoints nor their blocks of
 * the base, and reads no weights of the base yet.
 * @throws MurmurError `MODEL_MISMATCH`; see `describeBase`
 */
export async function openHeldStage(opened: OpenedCheckpoint): Promise<StagedModel> {
  const { path, specification, state } = opened
  const { stages: count, stageBlocks, base } = specification
  const model = base ? await fineTuned(opened) : await fromScratch(opened)
  const rows = base
    ? baseStages(model.model, count!, stageBlocks)
    : cutStages(model.model, count!).map(({ row }) => row)
  const held = heldIndex(opened)
  const blocks = rows.map(parts => parts.filter(({ name }) => name.startsWith('blocks-')))
  const stages = blocks.map(({ length }, index) => {
    const name = splitShardName('stage', index)
    const inResult = state.progress?.result?.shards?.find(shard => shard.name === name)?.hash ?? undefined
    return {
      name,
      range: { first: blocks.slice(0, index).flat().length, count: length },
      id: sha256Of(`${state.runId} ${name}`),
      trained: index === held ? sha256Of(rawBytes(state.parameters)) : inResult,
    }
  })
  return {
    ...model,
    path,
    step: state.step,
    lora: loraOf(opened, model.model, blocks[held]!),
    stages,
    own: stages[held]!,
    width: model.model.parts!.at(-1)!.input.shape.at(-1)!,
    hasBase: base !== undefined,
  }
}

async function fineTuned(opened: OpenedCheckpoint): Promise<StreamedModel> {
  const { specification } = opened
  const base = await streamModel(await describeBase(specification.base!))
  return { ...base, name: specification.name, chat: trainedChat(base, specification, await storedSitePrompt(opened)) }
}

/** Presents the checkpoint as the files of a model, from which only its own stage can be read. */
async function fromScratch(opened: OpenedCheckpoint): Promise<StreamedModel> {
  const { path, specification, state } = opened
  const tokenizer = await openTokenizer(opened.tokenizer ?? { kind: 'bytes' }, process.cwd())
  const model = (await wholeModel(opened)) as SequenceModel
  const memory = { layout: layoutParameters(model.parameters), parameters: sharedFloats(0) }
  const whole = runLanguageModel(specification, { model, memory, tokenizer }, await storedSitePrompt(opened))
  const base: DescribedModel = {
    ...whole,
    path,
    vocabulary: model.vocabulary,
    precision: 'float32',
    read: async ({ tensors }, values) =>
      copyTensors({ tensors: state.tensors, values: state.parameters }, { tensors, values }),
  }
  return { ...whole, path, base }
}

function loraOf(
  { specification: { model: settings }, state }: OpenedCheckpoint,
  base: SequenceModel,
  blocks: readonly ModelPart[],
): StreamedModel['lora'] {
  if (settings.kind !== 'adapter') return undefined
  // A stage of a hybrid model may lack some of the targets, so they are looked up in the whole base.
  const own = adaptedLayers(base, settings.targets).filter(({ part }) => blocks.some(({ name }) => name === part))
  const parameters = base.parameters.filter(({ name }) => own.some(({ weight }) => weight === name))
  const values = tensorValues({ tensors: state.tensors, values: state.parameters })
  return adapterChanges({ parameters }, { ...settings, targets: [] }, values)
}
