import {
  layoutEvenly,
  layoutParameters,
  type ParameterLayout,
  type TensorSlot,
  type TensorSpec,
  withStatistics,
} from './layout.ts'

// A layout for models whose tensors differ in magnitude by any factor: see docs/decisions/tensor-roles.md.

export interface AlignmentInit {
  shards: number | 'auto'
  /** Every tensor and shard begins at a multiple of this many values. */
  block: number
  /** The `scale` of statistics. */
  statisticScale: number
}

/** Statistics come last and share the last shard with trained values, so that no partner is judged by them alone. */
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

/** The true values of a flat vector's tensors, in parts and without padding, as files hold them. */
export function storedValues(tensors: readonly Partial<TensorSlot>[], vector: Float32Array): Float32Array[] {
  if (tensors[0]?.padding === undefined) return [vector]
  return tensors.map(({ offset = 0, length = 0, scale }) => {
    const values = vector.subarray(offset, offset + length)
    return scale ? values.map(value => value / scale) : values
  })
}

/** The reverse, in place: `vector` begins with the stored values, and is as long as the layout. */
export function alignStored(tensors: readonly TensorSlot[], vector: Float32Array): void {
  if (tensors[0]?.padding === undefined) return
  let end = tensors.reduce((sum, { length }) => sum + length, 0)
  for (const { offset, length, padding = 0, scale } of tensors.toReversed()) {
    vector.copyWithin(offset, end - length, end)
    vector.fill(0, offset + length, offset + length + padding)
    if (scale) for (let i = offset; i < offset + length; i++) vector[i]! *= scale
    end -= length
  }
}
