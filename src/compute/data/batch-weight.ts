import type { Batch } from '../engine/engine.ts'
import { trainedTokens } from './examples/example-batch.ts'
import { fromBatch } from './routing/routed-batch.ts'

/** The tokens that a batch's loss counts, as a share of a full step's: its weight in a mean over batches. */
export function batchWeight(batch: Batch, tokensPerStep: number): number {
  const trained = trainedTokens(batch)
  return trained ? trained.length / tokensPerStep : fromBatch(batch).weight
}
