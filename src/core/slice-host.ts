import type { ShardHost, ShardLink } from './shard-host.ts'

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
