import { type LongSource, type PagedSource, pagesOf, readRange } from '../vectors/long-vector.ts'
import {
  layoutEvenly,
  layoutParameters,
  type ParameterLayout,
  type TensorSlot,
  type TensorSpec,
  withStatistics,
} from './layout.ts'

// A layout for models whose tensors differ in magnitude by any factor: see docs/internals/decisions/tensor-roles.md.

export interface AlignmentInit {
  shards: number | 'auto'
  /** Every tensor and shard begins at a multiple of this many values. */
  block: number
  /** The `scale` of statistics. */
  statisticScale: number
}

/**
 * Lays out tensors at aligned offsets, and cuts the vector into equal shards. Statistics come last and share the last
 * shard with trained values, so that no partner is judged by them alone.
 */
export function layoutAligned(specs: readonly TensorSpec[], init: AlignmentInit): ParameterLayout {
  const aligned = (at: number): number => Math.ceil(at / init.block) * init.block
  const ordered = specs.toSorted((a, b) => Number(a.statistic ?? false) - Number(b.statistic ?? false))
  let length = 0
  const slots = layoutParameters(ordered).tensors.map((slot, i) => {
    const offset = length
    const padding = i === specs.length - 1 ? 0 : aligned(slot.length) - slot.length
    length += slot.length + padding
    return { ...slot, offset, padding, ...(slot.statistic && { scale: init.statisticScale }) }
  })
  const trained = slots.find(({ statistic }) => statistic)?.offset || length
  const even = layoutEvenly([{ name: 'trained', part: 'model', shape: [trained] }], init.shards)
  const size = aligned(even.shards[0]!.length)
  const last = Math.ceil(trained / size) - 1
  const shards = Array.from({ length: last + 1 }, (_, i) =>
    withStatistics({ name: `shard-${i}`, offset: i * size, length: i === last ? length - i * size : size }, slots),
  )
  const tensors = slots.map(slot => ({ ...slot, shard: shards[Math.min(last, Math.floor(slot.offset / size))]!.name }))
  return { tensors, shards, length }
}

/** Yields the tensors of a flat vector as files hold them: unscaled and without padding, a page at a time. */
export async function* storedValues(
  tensors: readonly Partial<TensorSlot>[],
  vector: LongSource,
): AsyncGenerator<Float32Array> {
  for await (const [offset, page] of pagesOf(vector))
    for (const { values, scale } of tensorsIn(tensors, offset, page))
      yield scale ? values.map(value => value / scale) : values
}

/** Presents stored values as a padded and scaled vector of the layout. This is the reverse of `storedValues`. */
export function alignStored({ tensors, length }: ParameterLayout, stored: LongSource): PagedSource {
  return {
    length,
    async read(offset, into) {
      into.fill(0)
      for (const { values, scale, storedAt } of tensorsIn(tensors, offset, into)) {
        await readRange(stored, storedAt, values)
        if (scale) for (let i = 0; i < values.length; i++) values[i]! *= scale
      }
    },
  }
}

/** Yields each tensor's values within a page of a flat vector, and their offset in the unpadded vector. */
function* tensorsIn(
  tensors: readonly Partial<TensorSlot>[],
  start: number,
  page: Float32Array,
): Generator<{ values: Float32Array; scale?: number | undefined; storedAt: number }> {
  if (tensors[0]?.padding === undefined) return yield { values: page, storedAt: start }
  let stored = 0
  for (const { offset = 0, length = 0, scale } of tensors) {
    const first = Math.max(start, offset)
    const end = Math.min(start + page.length, offset + length)
    if (first < end)
      yield { values: page.subarray(first - start, end - start), scale, storedAt: stored + first - offset }
    stored += length
  }
}
