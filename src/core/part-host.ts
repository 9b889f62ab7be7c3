import type { ParameterLayout } from './layout.ts'

/** Hands a micro-batch to the peers with other parts of a model. */
export interface PartLink<Call, Result> {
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

/** One of several parts of a model, as the rest of its peer sees it: answers the calls of other peers, and calls them. */
export interface PartHost<Call, Result> extends PartLink<Call, Result> {
  /** The part's index, counted from 0. The first part has the training data. */
  readonly index: number
  /** Number of parts. */
  readonly count: number
  /** The largest number of values that a micro-batch has between any two parts. */
  readonly activations: number
  /** The number of other peers' micro-batches for which this part has room at once. */
  readonly places: number
  /** The parameter layout of every part. */
  readonly layouts: readonly ParameterLayout[]
  /** Sets the link to which this part passes its values. Call it before the part computes anything. */
  connect(next: PartLink<Call, Result>): void
}
