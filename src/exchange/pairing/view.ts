import type { Shard } from '../../core/model/layout.ts'
import type { Applied, ParameterHost, Stamp, Trial } from '../../core/vectors/parameters.ts'

export const PRECISIONS = ['float16', 'float32'] as const
export type Precision = (typeof PRECISIONS)[number]

/** What a pair averages: a shard, some coordinates of one, or a vector that stands beside the parameters. */
export interface View {
  /** The shard's name. */
  readonly shard: string
  /** Number of values. */
  readonly length: number
  /** The share of the shard's parameters that the view holds. Absent for a vector beside them. */
  readonly covered?: number
  /** The number of the random draw that picks the shard's coordinates. Absent if all are averaged. */
  readonly draw?: number
  /** The codec on which both sides have agreed in place of int8: see `AdaptivePair`. */
  readonly precision?: Precision | undefined
  /** Fills `into`, as long as the view, with values that were there at one moment. */
  snapshot(into: Float32Array<SharedArrayBuffer>): Promise<Stamp>
  /** Shows the values to `read` without a copy, as `ParameterHost.peek` does. */
  peek?(read: (values: Float32Array) => void): Stamp | undefined
  /** Adds `scale * delta`, as `ParameterHost.apply` does. */
  apply(delta: Float32Array<SharedArrayBuffer>, scale: number, withSlope?: boolean, latest?: number): Promise<Applied>
  /**
   * Measures what applying a delta would do to the loss on this peer's own data. Absent where it cannot be computed.
   */
  tryOut?(delta: Float32Array<SharedArrayBuffer>, scale: number): Promise<Trial | undefined>
}

/** A shard of the parameters, whole. */
export function shardView(parameters: ParameterHost, { name, offset, length }: Shard): View {
  return {
    shard: name,
    length,
    covered: 1,
    snapshot: into => parameters.snapshot(offset, into),
    peek: read => parameters.peek?.(offset, length, read),
    apply: (...change) => parameters.apply(offset, ...change),
    ...(parameters.tryOut && { tryOut: (delta, scale) => parameters.tryOut!(offset, delta, scale) }),
  }
}
