import type { Shard } from '../../core/model/layout.ts'
import type { ParameterHost } from '../../core/vectors/parameters.ts'
import type { PeerId } from '../../network/transport.ts'
import { PrecisionChoice } from '../pairing/precision-choice.ts'
import { type MomentRange, momentRange } from '../pairing/site-moments.ts'
import { shardView, type View } from '../pairing/view.ts'
import type { NeighbourDamping } from './damping.ts'

/** The most ranges of a shard. Each has state of its own, so a tiny `length` gives longer ranges rather than more. */
const MOST_RANGES = 1024

/** The parameters that are published together: a whole shard, or `length` values of one if it is `sliced`. */
export interface Range {
  readonly shard: string
  /** The index of the first value in the shard. */
  readonly start: number
  /** The range's parameters. The view's name tells the ranges of a shard apart. */
  readonly view: View
  readonly moments: MomentRange
  readonly precision: PrecisionChoice
  /** The weight that each neighbour's defence gave this peer's latest publication. */
  readonly granted: Map<PeerId, number>
  readonly damping: NeighbourDamping
  /** The range's length as a share of its shard's. */
  readonly share: number
  /** The sequence number of this peer's latest publication, and the highest that a neighbour has used. */
  sequence: number
  heard: number
  /** The id of this peer's latest publication, or -1. */
  latest: number
}

export const rangeLength = (shard: number, most: number): number =>
  Math.max(Math.min(most, shard), Math.ceil(shard / MOST_RANGES))

/** Cuts a shard into ranges. @param values the shard's values with which this peer begins */
export function rangesOf(parameters: ParameterHost, shard: Shard, values: Float32Array, most: number): Range[] {
  const size = rangeLength(shard.length, most)
  return Array.from({ length: Math.ceil(shard.length / size) || 0 }, (_, i) => {
    const start = i * size
    const [offset, length] = [shard.offset + start, Math.min(size, shard.length - start)]
    return {
      shard: shard.name,
      start,
      view: shardView(parameters, { name: `${shard.name} ${start}`, offset, length }),
      moments: momentRange(offset, length),
      precision: new PrecisionChoice(values.subarray(start, start + length)),
      granted: new Map(),
      damping: new Map(),
      share: length / shard.length,
      sequence: 0,
      heard: 0,
      latest: -1,
    }
  })
}
