import type { TextFormat } from '../data/chat/text-format.ts'
import type { StoredTensor } from '../weights/stored-tensor.ts'
import type { ModelMemory } from './model-memory.ts'
import type { ModelOutline } from './outline.ts'
import type { ModelConfig } from './registry.ts'

/** A model that is read in training and stays as it is, as plain data that threads can share. */
export interface FrozenModel {
  settings: ModelConfig
  /** The number of tokens with an embedding, which may be more than the tokenizer has. */
  vocabulary: number
  memory: ModelMemory
  format?: TextFormat
}

/** A frozen base whose weights are still in their file, from which the trainer reads what it needs. */
export interface StoredBase extends Omit<FrozenModel, 'memory'> {
  memory?: undefined
  /** Where each tensor is stored, by the names of the model's parameters. */
  tensors: Readonly<Record<string, StoredTensor>>
  /** Stands in for `settings` and `tensors` if the engine lacks the architecture. */
  outline?: ModelOutline | undefined
  /** The model as the PyTorch backend loads it. Undefined if transformers lacks the architecture. */
  transformers?: TransformersModel | undefined
}

/** What the PyTorch backend loads. */
export interface TransformersModel {
  /** The content of config.json. */
  config: Readonly<Record<string, unknown>>
  /** The tensors by their names in safetensors files. `minus` is subtracted from each value. */
  tensors: Readonly<Record<string, StoredTensor & { minus?: number | undefined }>>
}

/** The models that a run names beside the one that it trains. */
export interface FrozenModels {
  /** The model under the adapter. All peers hold it, and none changes it. */
  base?: FrozenModel | StoredBase
  /** The model that the trained one learns from by distillation. */
  teacher?: FrozenModel
}
