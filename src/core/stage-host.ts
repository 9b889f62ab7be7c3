import type { PartHost, PartLink } from './part-host.ts'

/**
 * The interface between the thread that computes a stage of a model and the peers with the other stages. A micro-batch passes from
 * stage to stage in nested calls, and its gradient comes back as their result. `pass` takes its activations through all later stages,
 * fills `answer` with their gradient if it trains, and returns the loss, in nats per token.
 */
export type StageLink = PartLink<StageCall, number>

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
}

/** A stage, as the rest of its peer sees it: takes the micro-batches of other peers, and hands its own on. */
export type StageHost = PartHost<StageCall, number>
