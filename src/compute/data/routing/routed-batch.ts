import type { Batch } from '../../engine/engine.ts'

/** A batch of sequences of one expert, which it names beside the model's inputs. */
export interface RoutedBatch {
  /** The model's inputs. */
  inputs: Batch
  /** Index of the expert. */
  expert: number
  /** Share of the rows that are not repeated from others: the batch's weight in a mean over sequences. */
  weight: number
}

/** Keys for the expert and the weight in a batch. No input of a model has such names. */
const EXPERT = '#expert'
const WEIGHT = '#weight'

/** Packs a routed batch into one record of arrays, so that it passes through whatever handles batches. */
export const toBatch = ({ inputs, expert, weight }: RoutedBatch): Batch => ({
  ...inputs,
  [EXPERT]: Int32Array.of(expert),
  [WEIGHT]: Float32Array.of(weight),
})

export function fromBatch({ [EXPERT]: expert, [WEIGHT]: weight, ...inputs }: Batch): RoutedBatch {
  return { inputs, expert: expert?.[0] ?? 0, weight: weight?.[0] ?? 1 }
}

/** The batches of some experts; if there are none, all of them, as if they belonged to the first. */
export function batchesOf(experts: readonly number[], batches: readonly Batch[]): readonly Batch[] {
  const own = batches.filter(batch => experts.includes(fromBatch(batch).expert))
  return own.length > 0 ? own : batches.map(batch => toBatch({ ...fromBatch(batch), expert: experts[0]! }))
}
