import type { MessagePort } from 'node:worker_threads'
import type { ErrorData } from '../../core/errors.ts'
import type { GenerationInit } from '../generate/token-generator.ts'
import type { BlockSessionInit } from './block-session.ts'
import type { DecoderInit } from './decoder.ts'

export interface OpenDecoder {
  decoder: Omit<DecoderInit, 'before'>
  /** Size of the tokenizer's vocabulary. */
  symbols: number
}

export type DecoderQuestion =
  | { generate: GenerationInit }
  | { review: readonly number[]; first: number; adapter: string | undefined }

/** A message that gives a thread some consecutive blocks of a model. */
export interface BlocksPiece {
  blocks: BlockSessionInit
}

/**
 * A message that gives a decoder's thread a piece of its model. The decoder comes first, then the blocks that precede
 * the decoder's own, in their order.
 */
export type DecoderPiece =
  | { open: OpenDecoder }
  | BlocksPiece
  /** Blocks that are computed elsewhere, and called through this port. */
  | { elsewhere: MessagePort }

export type DecoderRequest =
  | DecoderPiece
  /** A request whose answers go to the port. The caller cancels it by closing the port. */
  | (DecoderQuestion & { port: MessagePort })
  | 'forget'
  | 'close'

/** A message of an answer. An item is a generated token, or all reviewed tokens. Null marks the end. */
export type DecoderReply<T> = { item: T } | { error: ErrorData } | null
