import type { ParameterLayout } from './layout.ts'

/** Hands a micro-batch to the peers with other parts of a model. */
export interface PartLink<Call, Result> {
  /**
   * Reads `values` and writes `answer` until it settles, and not afterwards.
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
  /** From 0. The first part has the text. */
  readonly index: number
  /** Number of parts. */
  readonly count: number
  /** Values that a micro-batch has between any two parts, at most. */
  readonly activations: number
  /** Micro-batches of other peers for which it has room at once. */
  readonly places: number
  /** Of the parameters of every part. */
  readonly layouts: readonly ParameterLayout[]
  /** Says where values go from here. Without it the part cannot compute. */
  connect(next: PartLink<Call, Result>): void
}
