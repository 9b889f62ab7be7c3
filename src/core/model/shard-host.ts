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
interface ShardHost<Call, Result> extends ShardLink<Call, Result> {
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

/**
 * The interface between the thread that computes a stage of a model and the peers with the other stages. A micro-batch passes from
 * stage to stage in nested calls, and its gradient comes back as their result. `pass` takes its activations through all later stages,
 * fills `answer` with their gradient if it trains, and returns the loss, in nats per token.
 */
export type StageLink = ShardLink<StageCall, number>

export interface StageCall {
  /** Names the micro-batch, in all stages and at every attempt. */
  id: string
  /**
   * The peer with the training data, to which the last stage passes the micro-batch back. @default the peer that calls
   */
  owner?: string | undefined
  /**
   * Whether the micro-batch is trained on. Otherwise only its loss is measured: nothing is stored, and no gradient
   * comes back.
   */
  trains: boolean
  /** Whether the values travel as float32, whatever the run's codec. @default false */
  isExact?: boolean | undefined
  /** This pass's share of its batch's loss, in (0, 1]. @default that of one of the run's equal micro-batches */
  share?: number | undefined
  /** In a fine-tuning, whose passes differ in size. */
  packing?: PassPacking | undefined
}

/** How examples lie in the rows of a pass: first the tokens that all begin with, then the rest of each. */
export interface PassPacking {
  prefix: number
  sizes: number[]
  /** The rows that go to the head, each run from its start to before its end. */
  spans: [number, number][]
}

/** The most `spans` of a pass, and the most examples. */
export const MOST_SPANS = 1024

/** How the first stage sends its batches. */
export interface StagePace {
  /** With 1, a batch is sent before the gradient of the one before it is back. With 0, every step flushes the pipeline. */
  staleness: 0 | 1
  /** Activations that must be under way to fill the links. */
  inFlight: number
}

/** A stage, as the rest of its peer sees it: takes the micro-batches of other peers, and hands its own on. */
export interface StageHost extends ShardHost<StageCall, number> {
  /** Holds from the next step on. Until it is called, steps flush. */
  pace?(pace: StagePace): void
}

/**
 * The interface between the threads that compute slices of the same layers. The peer with the text has slice 0 and everything between the
 * layers. It sends the input of each layer to the other slices, and adds their outputs to its own; backwards, the same with gradients.
 * `pass` fills `answer` with the sum over all slices that are called.
 */
export type SliceLink = ShardLink<SliceCall, void>

/** One pass of a micro-batch. The passes come in order: all layers forward, then all backward if it trains. */
export type SliceCall = { id: string } & SlicePass

type SlicePass =
  /** Resolves when all slices have room for the micro-batch. The vectors are not used. */
  | { pass: 'begin'; trains: boolean }
  | { pass: 'forward'; layer: number; trains: boolean }
  /** `loss` is the micro-batch's loss, in nats per token. */
  | { pass: 'backward'; layer: number; loss: number }
  /** No more passes will come, because one has failed. The vectors are not used. */
  | { pass: 'end' }

export interface SliceHost extends ShardHost<SliceCall, void> {
  /** The number of layers that are cut into slices. */
  readonly layers: number
}
