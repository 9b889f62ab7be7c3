import type { GeneratedToken, GenerationInit, ReviewedToken } from './token-generator.ts'

/** Larger models on other peers, with the same tokens as this one, to which a request can be escalated. */
export interface LargerModels {
  /** The longest sequence that a reachable model can continue, in tokens; 0 if none is reachable. */
  readonly context: number
  /**
   * Continues a sequence at the nearest free peer. If that one fails in the middle, another continues from the tokens so far.
   * @throws MurmurError `PEER_UNREACHABLE` if none is known, `BUSY` if all are busy; the last failure if nobody could continue; the signal's reason
   */
  generate(init: GenerationInit, signal: AbortSignal): AsyncIterable<RemoteToken>
  /** Computes how probable the tokens from index `first` on are, in one pass. @throws MurmurError as `generate` does */
  review(tokens: readonly number[], first: number, signal: AbortSignal): Promise<Review>
}

/** The peer and the model that computed a token. */
export interface Answerer {
  peer: string
  /** The model's name at that peer. */
  model: string
}

export type RemoteToken = GeneratedToken & { by: Answerer }

export interface Review {
  by: Answerer
  tokens: readonly ReviewedToken[]
}
