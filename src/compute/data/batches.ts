import type { RandomState } from '../../core/math/random.ts'
import type { Batch } from '../engine/engine.ts'

/** An endless, seeded stream of training batches. Its position can be saved and restored exactly. */
export interface BatchSource {
  /** The next batch. The following call reuses its arrays. */
  next(): Batch
  save(): RandomState
  restore(state: RandomState): void
  close(): void
}
