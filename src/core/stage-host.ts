import type { ShardHost, ShardLink } from './shard-host.ts'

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
