import type * as z from 'zod'
import { oneOf } from '../../core/settings/configurable.ts'
import { adapterModel } from './adapter.ts'
import { cnnModel } from './cnn.ts'
import { externalModel } from './external.ts'
import { gptModel, gptSizes } from './gpt.ts'
import { llamaModel } from './llama.ts'
import { obstacleToSlices } from './llama-variations.ts'
import { mlpModel } from './mlp.ts'
import type { DataShape } from './model-kind.ts'
import { modelInFile } from './module-file.ts'
import { type BlockSizes, blockSizes } from './transformer-settings.ts'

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

/**
 * Returns the factory of the model that the settings' `kind` names.
 * @throws MurmurError `SPECIFICATION_INVALID`, `MODEL_MISSING`, `MODEL_MISMATCH`, `MODEL_INVALID`
 */
export const createModel = oneOf('kind', models, 'gpt')

export type ModelConfig = z.output<typeof createModel.settings>
export type ModelKind = keyof typeof models

export const modelKinds = Object.keys(models) as ModelKind[]

/**
 * Returns the number of experts if whole sequences are routed to them, so that a peer holds only some. Otherwise
 * returns undefined.
 */
export const expertsOf = (model: ModelConfig): number | undefined => routed(model, 'sequence')?.experts

/**
 * Returns the settings if single tokens are routed to experts, so that a peer holds all. Otherwise returns undefined.
 */
export const mixtureOf = (model: ModelConfig): GptConfig | undefined => routed(model, 'token')

/** Whether each site trains a pinned expert beside the shared LoRA adapter. */
export const hasSiteExperts = (model: ModelConfig): model is AdapterConfig & { expert: true } =>
  model.kind === 'adapter' && model.expert === true

type AdapterConfig = Extract<ModelConfig, { kind: 'adapter' }>

type GptConfig = Extract<ModelConfig, { kind: 'gpt' }>

const routed = (model: ModelConfig, route: GptConfig['route']): GptConfig | undefined =>
  model.kind === 'gpt' && model.route === route ? model : undefined

export type TransformerConfig = Extract<ModelConfig, { kind: 'gpt' | 'llama' }>

/**
 * Returns the settings of a transformer over text, whose blocks several peers can share; undefined for another model.
 */
export const transformerOf = (model: ModelConfig): TransformerConfig | undefined =>
  model.kind === 'gpt' || model.kind === 'llama' ? model : undefined

/** Returns the sizes of a transformer's blocks. */
export const blocksOf = (model: TransformerConfig): BlockSizes[] =>
  blockSizes(model.kind === 'gpt' ? gptSizes(model) : model)

/**
 * Returns into how many slices a transformer's layers can be cut, each with whole heads, and the setting that limits
 * this.
 */
export function mostSlices(model: TransformerConfig): { setting: string; count: number } {
  const obstacle = obstacleToSlices(model)
  if (obstacle) return { setting: obstacle, count: 1 }
  return {
    setting: model.pruned ? 'pruned.heads' : model.kind === 'llama' ? 'keyValueHeads' : 'heads',
    count: Math.min(...blocksOf(model).map(({ keyValueHeads }) => keyValueHeads)),
  }
}

/** Returns the kind of data that a model is trained on, or undefined if the user's code determines it. */
export const dataKindOf = (kind: ModelKind): DataShape['kind'] | undefined => models[kind].data
