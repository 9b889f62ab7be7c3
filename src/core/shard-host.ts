import type { ParameterLayout } from './layout.ts'

/** Hands a micro-batch to the peers with other shards of a model. */
export interface ShardLink<Call, Result> {
  /**
   * Sends `values` and fills `answer`. Both vectors are in use until the promise settles, and not afterwards.
   * @throws the signal's reason
   */
  pass(
    call: Call,
    values: Float32Array<SharedArrayBuffer>,
    answer: Float32Array<SharedArrayBuffer>,
    signal: AbortSignal,
  ): Promise<Result>
}

/** One of several shards of a model, as the rest of its peer sees it: answers the calls of other peers, and calls them. */
export interface ShardHost<Call, Result> extends ShardLink<Call, Result> {
  /** The shard's index, counted from 0. The first shard has the training data. */
  readonly index: number
  /** Number of shards. */
  readonly count: number
  /** The largest number of values that a micro-batch has between any two shards. */
  readonly activations: number
  /** The number of other peers' micro-batches for which this shard has room at once. */
  readonly places: number
  /** The parameter layout of every shard. */
  readonly layouts: readonly ParameterLayout[]
  /** Sets the link to which this shard passes its values. Call it before the shard computes anything. */
  connect(next: ShardLink<Call, Result>): void
}
