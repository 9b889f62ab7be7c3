import type { TextFormat } from '../data/text-format.ts'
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

/** The models that a run names beside the one that it trains. */
export interface FrozenModels {
  /** All peers hold it, and none changes it. */
  base?: FrozenModel
  /** The trained model learns from it. */
  teacher?: FrozenModel
}
