import type * as z from 'zod'
import { oneOf } from '../../core/settings/configurable.ts'
import { adapterModel } from './adapter.ts'
import { type BlockSizes, blockSizes } from './block-sizes.ts'
import { cnnModel } from './cnn.ts'
import { externalModel } from './external.ts'
import { gptModel, gptSizes } from './gpt.ts'
import { llamaModel } from './llama.ts'
import { obstacleToSlices } from './llama-variations.ts'
import { mlpModel } from './mlp.ts'
import type { DataShape } from './model-kind.ts'
import { modelInFile } from './module-file.ts'

/** All models by their names in run.yaml. A new model needs its own file and a line here. */
const models = {
  gpt: gptModel,
  llama: llamaModel,
  mlp: mlpModel,
  cnn: cnnModel,
  module: modelInFile,
  adapter: adapterModel,
  external: externalModel,
}

/** @throws MurmurError `SPECIFICATION_INVALID`, `MODEL_MISSING`, `MODEL_MISMATCH`, `MODEL_INVALID` */
export const createModel = oneOf('kind', models, 'gpt')

export type ModelConfig = z.output<typeof createModel.settings>
export type ModelKind = keyof typeof models

export const modelKinds = Object.keys(models) as ModelKind[]

/** Experts to which sequences are sorted, of which a peer holds some; undefined for a model without. */
export const expertsOf = (model: ModelConfig): number | undefined => routed(model, 'sequence')?.experts

/** The settings of a model whose tokens choose among experts, of which a peer holds all; undefined for another one. */
export const mixtureOf = (model: ModelConfig): GptConfig | undefined => routed(model, 'token')

/** Whether each site trains a pinned expert beside the shared LoRA adapter. */
export const hasSiteExperts = (model: ModelConfig): model is AdapterConfig & { expert: true } =>
  model.kind === 'adapter' && model.expert === true

type AdapterConfig = Extract<ModelConfig, { kind: 'adapter' }>

type GptConfig = Extract<ModelConfig, { kind: 'gpt' }>

const routed = (model: ModelConfig, route: GptConfig['route']): GptConfig | undefined =>
  model.kind === 'gpt' && model.route === route ? model : undefined

export type TransformerConfig = Extract<ModelConfig, { kind: 'gpt' | 'llama' }>

/** The settings of a transformer over text, whose blocks several peers can share; undefined for another model. */
export const transformerOf = (model: ModelConfig): TransformerConfig | undefined =>
  model.kind === 'gpt' || model.kind === 'llama' ? model : undefined

/** The sizes of a transformer's blocks. */
export const blocksOf = (model: TransformerConfig): BlockSizes[] =>
  blockSizes(model.kind === 'gpt' ? gptSizes(model) : model)

/** Into how many slices the layers of a transformer can be cut, and the setting that says it: each slice has whole heads. */
export function mostSlices(model: TransformerConfig): { setting: string; count: number } {
  const obstacle = obstacleToSlices(model)
  if (obstacle) return { setting: obstacle, count: 1 }
  return {
    setting: model.pruned ? 'pruned.heads' : model.kind === 'llama' ? 'keyValueHeads' : 'heads',
    count: Math.min(...blocksOf(model).map(({ keyValueHeads }) => keyValueHeads)),
  }
}

/** The kind of data that a model is trained on; undefined if the user's code determines it. */
export const dataKindOf = (kind: ModelKind): DataShape['kind'] | undefined => models[kind].data
