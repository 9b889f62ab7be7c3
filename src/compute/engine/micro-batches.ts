import type { Batch } from './engine.ts'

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
