import type { InputSpec } from '../models/model.ts'
import type { Batch } from './engine.ts'
import { sizeOf } from './graph.ts'

/** A batch of zeros, to test whether a model runs. */
export const zeroBatch = (inputs: readonly InputSpec[]): Batch =>
  Object.fromEntries(
    inputs.map(({ name, shape, dtype }) => {
      const length = sizeOf(shape)
      return [name, dtype === 'int32' ? new Int32Array(length) : new Float32Array(length)]
    }),
  )

/**
 * Splits a batch into `count` equal micro-batches, in order, as views of the same memory. The mean of their gradients
 * is the gradient of the whole batch for losses that are means over examples.
 */
export function microBatches(batch: Batch, count: number): Batch[] {
  if (count === 1) return [batch]
  return Array.from({ length: count }, (_, i) =>
    Object.fromEntries(
      Object.entries(batch).map(([name, values]) => {
        const size = values.length / count
        return [name, values.subarray(i * size, (i + 1) * size)]
      }),
    ),
  )
}

/** The batch's own seed for the first micro-batch, derived seeds for the others. */
export const microBatchSeed = (seed: number, part: number): number => (seed + Math.imul(part, 0x9e3779b1)) | 0
