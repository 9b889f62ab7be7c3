import type { TextFormat } from '../data/text-format.ts'
import type { StoredTensor } from '../weights/stored-tensor.ts'
import type { ModelMemory } from './model-memory.ts'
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
}

/** The models that a run names beside the one that it trains. */
export interface FrozenModels {
  /** All peers hold it, and none changes it. */
  base?: FrozenModel | StoredBase
  /** The trained model learns from it. */
  teacher?: FrozenModel
}
