import type { Penalties } from './penalties.ts'
import type { SamplerInit } from './sampler.ts'

/** Continues sequences of tokens with a language model. Concurrent requests may share passes through the model. */
export interface TokenGenerator {
  /** Longest sequence, in tokens: the prompt and its continuation. */
  readonly context: number
  /** Whether it can still generate: false once it was closed or has failed for good. */
  readonly isOpen: boolean
  /**
   * Yields the continuation as it is generated. It ends after `count` tokens, or earlier at one of `ends`, which is not yielded.
   * @throws MurmurError `USAGE` for an empty prompt, or one that leaves no room for `count` tokens; the signal's reason
   */
  generate(init: GenerationInit, signal: AbortSignal): AsyncIterable<GeneratedToken>
  /** Decodes a batch greedily. Only generators whose concurrent calls of `generate` share no work have it. */
  readonly greedy?: ((batch: GreedyBatch, signal: AbortSignal) => Promise<number[][]>) | undefined
  /** The tokens of all sequences that `greedy` takes at once, if that is more than it was opened for, as on a GPU. */
  readonly greedyTokens?: number | undefined
  /**
   * Scores given tokens, from the one at index `first` on. This takes about as long as reading them as a prompt.
   * @param first must be an integer in [1, length]
   * @param adapter see `GenerationInit`
   * @throws MurmurError `USAGE` for any other `first`, or if the tokens before the last exceed the context; the
   * signal's reason
   */
  review(
    tokens: readonly number[],
    first: number,
    signal: AbortSignal,
    adapter?: string,
  ): Promise<readonly ReviewedToken[]>
  /** Reviews many sequences in shared passes. Only generators for which that is faster have it. */
  reviewBatch?(requests: readonly ReviewRequest[], signal: AbortSignal): Promise<ReviewedToken[][]>
  /**
   * Call it when the model's parameters have changed, so that later sequences use nothing that was computed with the
   * old ones.
   */
  forget(): void
  close(): Promise<void>
}

/** The arguments of `TokenGenerator.review`. */
export interface ReviewRequest {
  tokens: readonly number[]
  first: number
}

export interface GreedyBatch {
  requests: readonly Pick<GenerationInit, 'prompt' | 'count'>[]
  ends: readonly number[]
}

export interface GenerationInit extends SamplerInit, Penalties {
  prompt: readonly number[]
  /** Most tokens to generate. Must be an integer >= 0. */
  count: number
  /**
   * The same seed gives the same tokens. With integer weights that holds only if the same tokens are batched together,
   * because batching changes the rounding.
   */
  seed: number
  /** Tokens after which a text is over. @default none */
  ends?: readonly number[]
  /** Number of most probable tokens that are reported with each generated one. @default 0 */
  alternatives?: number
  /** The name of an adapter that the model was opened with. @default none */
  adapter?: string | undefined
  /** The memory of a `TokenMask`. The caller publishes a mask before it asks for each token. @default all tokens are allowed */
  mask?: SharedArrayBuffer
}

export interface GeneratedToken extends TokenProbability {
  /** Difference between the log-probabilities of the two most probable tokens: how sure the model is of its first choice. */
  margin: number
  /** The most probable tokens at this position, in descending order of probability. */
  alternatives: readonly TokenProbability[]
}

export interface TokenProbability {
  token: number
  /** Natural logarithm of the probability that the model gives the token, before temperature and truncation. */
  logProbability: number
}

/** How a model scores a token that it may not have chosen itself, given all tokens before it. */
export interface ReviewedToken {
  /** The most probable token at its place. */
  best: number
  /** The log-probability of the given token. */
  logProbability: number
  /** See `GeneratedToken`. */
  margin: number
}

/** Consumes the logits that follow each token of a sequence, in order, to generate the sequence or to score it. */
export interface TokenReader<T> {
  /** The sequence's tokens, as far as they are known. */
  readonly tokens: readonly number[]
  /** Index of the next token whose logits are read. */
  readonly wanted: number
  /** Whether it needs no more logits. */
  readonly isComplete: boolean
  /** Returns false while it cannot take the next logits yet: offer them again later. @default true */
  isReady?(): boolean
  /**
   * @param logits the logits that follow the token at `wanted`
   * @returns the generated or scored token; undefined ends the sequence
   */
  read(logits: Float32Array): T | undefined
}
