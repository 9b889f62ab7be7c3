import type { LentBlocks } from '../../core/model/lent-blocks.ts'
import type { GeneratedToken, GenerationInit } from '../generate/token-generator.ts'
import type { BlockSessionInit } from './block-session.ts'
import type { CachedGenerator } from './cached-generator.ts'
import type { DecoderInit } from './decoder.ts'

export interface OpenDecoder {
  decoder: Omit<DecoderInit, 'before'>
  /** Size of the tokenizer's vocabulary. */
  symbols: number
}

/** A message that gives a thread some consecutive blocks of a model. */
export interface BlocksPiece {
  blocks: BlockSessionInit
}

/**
 * A message that gives a decoder's thread a piece of its model. The decoder comes first, then the blocks that precede
 * the decoder's own, in their order.
 */
export type DecoderPiece<Elsewhere = LentBlocks> =
  | { open: OpenDecoder }
  | BlocksPiece
  /** Blocks that are computed elsewhere, which the thread calls through the main one. */
  | { elsewhere: Elsewhere }

/** What a model's thread serves. One without a decoder only runs its blocks. */
export interface DecoderCalls extends LentBlocks, Pick<CachedGenerator, 'review' | 'forget' | 'close'> {
  take(piece: DecoderPiece<number>): Promise<void>
  /** Frees the float weights of the last piece, to which `take` refers until it has returned. */
  collectGarbage(): void
  generate(init: GenerationInit, onToken: (token: GeneratedToken) => void, signal: AbortSignal): Promise<void>
}
