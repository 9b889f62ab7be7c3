/** A tensor of a model: a parameter that training moves, or a statistic that a layer tracks. */
export interface TensorSpec {
  name: string
  shape: readonly number[]
  /**
   * The part of the model that contains the tensor, such as `embedding` or `blocks-3`. `layoutParameters` never splits
   * a part over two shards.
   */
  part: string
  /**
   * Whether the tensor is a statistic, such as the moving mean of a batch normalisation, which the optimizer does not
   * update. A step subtracts its gradient unscaled, whatever the learning rate, and excludes it from clipping.
   */
  statistic?: boolean
  /**
   * Whether the tensor's gradient is always zero, so that it needs neither weight decay nor the noise of differential
   * privacy.
   */
  frozen?: boolean
  /**
   * How many matrices between layers the tensor holds side by side along its last axis: 1 for the weight of a dense
   * layer or a convolution, 3 for queries, keys and values in one tensor. Absent for embeddings, heads, biases and
   * gains. `muon` orthogonalises the updates of these matrices. Must divide the last axis.
   */
  matrices?: number
  /**
   * Whether each expert of a model has its own copy of the tensor: see `expert-layout.ts`. A model without experts has
   * one copy.
   */
  expert?: boolean
}

export interface TensorSlot extends TensorSpec {
  /** The name of the shard that contains the tensor. */
  shard: string
  /** The index of the tensor's first element in the flat vector. */
  offset: number
  /** Number of elements. */
  length: number
  /** The number of zeros that follow the tensor in the flat vector: see `aligned-layout.ts`. @default 0 */
  padding?: number
  /** The flat vector holds the tensor's values times this power of two. @default 1 */
  scale?: number
}

/** Whether a tensor is one of a LoRA adapter's matrices, by the names that PEFT and the built-in trainer give them. */
export const isLoraTensor = (name: string): boolean => /(^|\.)lora_[AB](\.|$)/.test(name)

/** Adjacent parts of a model: the unit of snapshots, transfers, averaging and validation. */
export interface Shard {
  /**
   * The name of the shard's part, or of the first and last of several: `head`, `blocks-0-1`, `embedding-to-blocks-0`.
   */
  name: string
  offset: number
  length: number
  /** The ranges that hold statistics, counted from the shard's first value. @default none */
  statistics?: readonly (readonly [start: number, end: number])[]
}

/** The largest number of shards in a model. It is limited because every heartbeat names those that its peer hosts. */
export const MAX_SHARDS = 128

/** The position of each tensor in a model's flat parameter vector. Each shard is one contiguous range. */
export interface ParameterLayout {
  readonly tensors: readonly TensorSlot[]
  readonly shards: readonly Shard[]
  /** Number of parameters. */
  readonly length: number
}

/**
 * The number of parameters in a shard where the number of shards is `auto`. Every exchange waits for steps on both
 * sides, so small models travel whole; large ones take less memory for buffers in pieces.
 */
const AUTO_SHARD_LENGTH = 4_000_000

/**
 * Lays out tensors part by part, in the order in which the parts first occur, and cuts the vector into `shardCount`
 * shards of about equal size at boundaries of parts. There are never more shards than parts or `MAX_SHARDS`.
 */
export function layoutParameters(specs: readonly TensorSpec[], shardCount: number | 'auto' = 1): ParameterLayout {
  const ordered = [...Map.groupBy(specs, ({ part }) => part).values()].flat()
  const slots: Omit<TensorSlot, 'shard'>[] = []
  let end = 0
  for (const { name, shape, part, statistic, frozen, matrices, expert } of ordered) {
    const length = shape.reduce((product, size) => product * size, 1)
    slots.push({
      name,
      shape,
      part,
      offset: end,
      length,
      ...(statistic && { statistic }),
      ...(frozen && { frozen }),
      ...(matrices && { matrices }),
      ...(expert && { expert }),
    })
    end += length
  }
  const count = shardCount === 'auto' ? Math.ceil(end / AUTO_SHARD_LENGTH) : shardCount
  const shards = cutShards(slots, end, Math.min(count, MAX_SHARDS))
  const shardAt = (offset: number) => shards.findLast(shard => shard.offset <= offset)!.name
  return {
    tensors: slots.map(slot => ({ ...slot, shard: shardAt(slot.offset) })),
    shards: shards.map(shard => withStatistics(shard, slots)),
    length: end,
  }
}

/** Notes where the statistics that begin in a shard lie. */
export function withStatistics(shard: Shard, slots: readonly Omit<TensorSlot, 'shard'>[]): Shard {
  const statistics = slots
    .filter(({ statistic, offset }) => statistic && offset >= shard.offset && offset < shard.offset + shard.length)
    .map(({ offset, length }) => [offset - shard.offset, offset - shard.offset + length] as const)
  return statistics.length > 0 ? { ...shard, statistics } : shard
}

/**
 * Lays out tensors in shards of equal length. It cuts inside tensors too, so that no shard is as long as a huge
 * embedding. A tensor's `shard` is that of its first value.
 */
export function layoutEvenly(specs: readonly TensorSpec[], shardCount: number | 'auto'): ParameterLayout {
  const { tensors, length } = layoutParameters(specs)
  const count = shardCount === 'auto' ? Math.ceil(length / AUTO_SHARD_LENGTH) : shardCount
  const size = Math.ceil(length / Math.min(count, MAX_SHARDS))
  const shards = Array.from({ length: Math.ceil(length / size) }, (_, i) => ({
    name: `shard-${i}`,
    offset: i * size,
    length: Math.min(size, length - i * size),
  }))
  return {
    tensors: tensors.map(slot => ({ ...slot, shard: shards[Math.floor(slot.offset / size)]!.name })),
    shards,
    length,
  }
}

function cutShards(slots: readonly Omit<TensorSlot, 'shard'>[], length: number, count: number): Shard[] {
  const borders = slots.filter((slot, i) => i > 0 && slots[i - 1]!.part !== slot.part).map(({ offset }) => offset)
  const cuts = new Set<number>()
  for (let i = 1; i < count; i++) {
    const target = (length * i) / count
    const free = borders.filter(border => !cuts.has(border))
    if (free.length === 0) break
    cuts.add(free.reduce((best, border) => (Math.abs(border - target) < Math.abs(best - target) ? border : best)))
  }
  const starts = [0, ...[...cuts].sort((a, b) => a - b)]
  return starts.map((offset, i) => {
    const end = starts[i + 1] ?? length
    const parts = slots.filter(slot => slot.offset >= offset && slot.offset < end).map(({ part }) => part)
    return { name: rangeName(parts[0] ?? '', parts.at(-1) ?? ''), offset, length: end - offset }
  })
}

function rangeName(first: string, last: string): string {
  if (first === last) return first
  const [, kind, number] = /^(.+)-(\d+)$/.exec(last) ?? []
  return kind !== undefined && first.startsWith(`${kind}-`) ? `${first}-${number}` : `${first}-to-${last}`
}
