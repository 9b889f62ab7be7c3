import type { Random } from '../../../core/math/random.ts'
import type { Batch } from '../../engine/engine.ts'
import type { BatchSource } from '../batches.ts'
import { type CorpusPortion, emptyBatch, type TextBatchShape, Windows } from '../documents/text-batches.ts'
import { toBatch } from './routed-batch.ts'
import type { Router } from './router.ts'

/** The most sequences that are drawn to find one for an expert, multiplied by the model's number of experts. */
const MOST_LOOKS = 32

/**
 * Samples like `textBatches`, but every batch has sequences of one expert only, drawn from the hosted ones. Where a part
 * has hardly any text for an expert, the batch is filled with what comes closest to it.
 */
export function expertBatches(
  part: CorpusPortion,
  shape: TextBatchShape,
  random: Random,
  { router, hosted }: { router: Router; hosted: readonly number[] },
): BatchSource {
  const windows = new Windows(part, shape)
  const inputs = emptyBatch(shape)
  const fill = (row: number, expert: number) => {
    let closest = { position: 0, distance: Infinity }
    for (let look = 0; look < MOST_LOOKS * router.experts && closest.distance > 0; look++) {
      const position = random.integer(windows.count)
      const distance = router.distance(windows.at(position), expert)
      if (distance < closest.distance) closest = { position, distance }
    }
    windows.copy(closest.position, inputs, row)
  }
  return {
    next: () => {
      const expert = hosted[random.integer(hosted.length)]!
      for (let row = 0; row < shape.batchSize; row++) fill(row, expert)
      return toBatch({ inputs, expert, weight: 1 })
    },
    save: () => random.save(),
    restore: state => random.restore(state),
    close: () => part.tokens.close(),
  }
}

/**
 * The sequences of some batches in batches of one expert each, in the order of the experts. A batch cannot be smaller, so the
 * last sequences of an expert are repeated until they fill one, each equally often: the mean by weight is the mean over all
 * sequences.
 */
export function sortBatches(batches: readonly Batch[], shape: TextBatchShape, router: Router): Batch[] {
  const rows = batches.flatMap(batch => rowsOf(batch, shape))
  return Array.from({ length: router.experts }, (_, expert) => {
    const own = rows.filter(({ inputs }) => router.route(inputs!) === expert)
    const sorted: Batch[] = []
    for (let start = 0; start < own.length; ) {
      const size = largestDivisor(shape.batchSize, own.length - start)
      const inputs = batchOf(own.slice(start, start + size), shape.batchSize / size)
      sorted.push(toBatch({ inputs, expert, weight: size / shape.batchSize }))
      start += size
    }
    return sorted
  }).flat()
}

function rowsOf(batch: Batch, { batchSize, context }: TextBatchShape): Record<string, Int32Array>[] {
  return Array.from({ length: batchSize }, (_, row) =>
    Object.fromEntries(
      Object.entries(batch).map(([name, values]) => [
        name,
        Int32Array.from(values.subarray(row * context, (row + 1) * context)),
      ]),
    ),
  )
}

function batchOf(rows: readonly Record<string, Int32Array>[], copies: number): Batch {
  const all = Array.from({ length: copies }, () => rows).flat()
  const joined = (name: string) => Int32Array.from(all.flatMap(row => [...row[name]!]))
  return { inputs: joined('inputs'), targets: joined('targets') }
}

function largestDivisor(of: number, most: number): number {
  let divisor = Math.min(of, most)
  while (of % divisor !== 0) divisor--
  return divisor
}
