import type { TextFormat } from '../data/text-format.ts'
import type { StoredTensor } from '../weights/stored-tensor.ts'
import type { ModelMemory } from './model-memory.ts'
import type { ModelOutline } from './outline.ts'
import type { ModelConfig } from './registry.ts'

/** A model that is read in training and stays as it is, as plain data that threads can share. */
export interface FrozenModel {
  settings: ModelConfig
  /** Tokens with an embedding: it may be more than the tokenizer has. */
  vocabulary: number
  memory: ModelMemory
  format?: TextFormat
}

/** The same with its weights still in their file, from which the trainer reads what it needs. */
export interface StoredBase extends Omit<FrozenModel, 'memory'> {
  memory?: undefined
  /** By the names of the model's parameters. */
  tensors: Readonly<Record<string, StoredTensor>>
  /** Stands in for `settings` and `tensors` if the engine lacks the architecture. */
  outline?: ModelOutline | undefined
  /** Undefined if transformers lacks the architecture. */
  transformers?: TransformersModel | undefined
}

/** What the PyTorch backend loads. */
export interface TransformersModel {
  /** The content of config.json. */
  config: Readonly<Record<string, unknown>>
  /** By their names in safetensors files. `minus` is subtracted from each value. */
  tensors: Readonly<Record<string, StoredTensor & { minus?: number | undefined }>>
}

/** The models that a run names beside the one that it trains. */
export interface FrozenModels {
  /** All peers hold it, and none changes it. */
  base?: FrozenModel | StoredBase
  /** The trained model learns from it. */
  teacher?: FrozenModel
}
