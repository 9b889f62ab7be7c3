import { resolve } from 'node:path'
import { openTokenizer } from '../../compute/data/tokenizers/open-tokenizer.ts'
import type { Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import type { OnnxExport } from '../../compute/engine/export-onnx.ts'
import { createBase } from '../../compute/models/create-frozen.ts'
import type { Model, SequenceModel } from '../../compute/models/model.ts'
import type { ModelMemory } from '../../compute/models/model-memory.ts'
import { createModel, dataKindOf, expertsOf } from '../../compute/models/registry.ts'
import { isSequenceModel } from '../../compute/models/sequence-model.ts'
import { openRun } from '../../compute/trainer/open-run.ts'
import { usage } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { layoutModel } from '../../core/model/shard-layout.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { storedBase } from '../../pretrained/gguf/locate-tensors.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import { adaptedModel } from '../adapters/adapted-model.ts'
import { trainerConfig } from '../model/trainer-settings.ts'
import { cachedModelPath } from '../model-files/cached-model-path.ts'
import type { SiteData } from '../own-data/site-data.ts'
import { checkpointData } from '../own-data/stored-data.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { type OpenedCheckpoint, requireParameters } from './open-checkpoint.ts'

/** Where this machine has the files that a checkpoint's model needs. @default what its user named for the run */
export interface ModelPlaces {
  data?: readonly string[]
  /** The file of a model that is a module. */
  model?: string
}

/** A checkpoint's model. An adapter also brings, from its base, what the run's specification does not say. */
interface OpenedModel extends Partial<Omit<LanguageModel, 'model' | 'name'>> {
  model: Model
  /** The checkpoint's parameters, laid out as an engine reads them. */
  memory: ModelMemory
}

/**
 * Opens the language model of a checkpoint; undefined if its model does not continue text.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`; see `checkpointModel`
 */
export async function textModel(
  opened: OpenedCheckpoint,
  places: ModelPlaces,
): Promise<(OpenedModel & { model: SequenceModel; tokenizer: Tokenizer }) | undefined> {
  if (!opened.tokenizer) return undefined
  const found = await checkpointModel(opened, places)
  const { model, tokenizer = await openTokenizer(opened.tokenizer, process.cwd()) } = found
  return isSequenceModel(model) ? { ...found, model, tokenizer } : undefined
}

/**
 * Returns the forward pass of a checkpoint's model with its parameters, to be exported.
 * @param context the number of tokens in a sequence. @default the model's context
 * @throws MurmurError `USAGE` for a model that has no logits or cannot see as many tokens; see `checkpointModel`
 */
export async function inferenceOf(
  opened: OpenedCheckpoint,
  context: number | undefined,
  places: ModelPlaces,
): Promise<OnnxExport> {
  const { model, memory } = await checkpointModel(opened, places)
  const input = model.inputs(1).find(({ name }) => name === 'inputs')
  const logits = model.logits?.bind(model)
  if (!logits || !input) {
    const { kind } = opened.specification.model
    throw usage(`Expected a model with a function \`logits\`, got one of kind ${kind} without`)
  }
  if (!isSequenceModel(model)) {
    if (context !== undefined) throw usage('Expected no context length: the model does not take sequences')
    return { forward: logits, input, memory }
  }
  if (context !== undefined && context > model.context)
    throw usage(`Expected a context of at most ${model.context} tokens, the model's own, got ${context}`)
  return { forward: logits, input: { ...input, name: 'input_ids', shape: [1, context ?? model.context] }, memory }
}

/**
 * Opens the model of a checkpoint. A model of text needs only its tokenizer. The sizes of other models follow from
 * their data, which must be on this machine.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`; see `openRun`
 */
async function checkpointModel(opened: OpenedCheckpoint, places: ModelPlaces): Promise<OpenedModel> {
  if (expertsOf(opened.specification.model) !== undefined)
    throw usage('Expected one expert of the model: see `onePath`')
  if (opened.specification.model.kind === 'adapter') return await adaptedModel(opened)
  const { kind } = opened.specification.model
  const needsFiles = kind !== 'external' && dataKindOf(kind) !== 'text'
  const model = await openModel(opened, needsFiles ? await checkpointData(opened, places) : {})
  const layout = layoutModel(model.parameters, opened.specification.shards)
  requireParameters(opened, layout)
  const parameters = sharedFloats(layout.length)
  parameters.set(opened.state.parameters)
  return { model, memory: { layout, parameters } }
}

/**
 * Returns the layout of a run's parameters, without a checkpoint. The run's peers must hold the whole model.
 * @param tokenizer the run's tokenizer, if it trains on text
 * @throws MurmurError see `openRun`
 */
export async function layoutOfRun(
  specification: RunSpecification,
  tokenizer: Tokenizer | undefined,
  places: ModelPlaces,
): Promise<ParameterLayout> {
  const model = tokenizer
    ? await textModelOf(specification, tokenizer)
    : await openModel({ specification, tokenizer }, places)
  return layoutModel(model.parameters, specification.shards)
}

/**
 * Builds a run's model of text, without values for its parameters.
 * @throws MurmurError `MODEL_MISSING` without the base of an adapter
 */
export async function textModelOf(
  { model, seed, base: file }: RunSpecification,
  { vocabulary }: Tokenizer,
): Promise<Model> {
  const base = file && (await createBase(await storedBase(await cachedModelPath(file))))
  return await createModel(model)({ data: { kind: 'text', vocabulary }, seed, file: '', base })
}

async function openModel(
  { specification, tokenizer }: Pick<OpenedCheckpoint, 'specification' | 'tokenizer'>,
  places: SiteData,
): Promise<Model> {
  if (dataKindOf(specification.model.kind) === 'text') {
    return await textModelOf(specification, await openTokenizer(tokenizer ?? { kind: 'bytes' }, process.cwd()))
  }
  const file = places.model === undefined ? undefined : resolve(places.model)
  const config = trainerConfig(
    { specification, tokenizer, partition: 0 },
    { data: places.data, reading: places.reading, model: file, compute: { threads: 1 } },
  )
  const run = await openRun({ ...config, validationBatches: 1 })
  run.data.train.close()
  return run.model
}
