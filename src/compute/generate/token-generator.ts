import type { Penalties } from './penalties.ts'
import type { SamplerInit } from './sampler.ts'

/** Continues sequences of tokens with a language model. Several at a time share its work. */
export interface TokenGenerator {
  /** Longest sequence, in tokens: the prompt and its continuation. */
  readonly context: number
  /** False after it was closed, or broke for good. */
  readonly isOpen: boolean
  /**
   * Yields the continuation as it is generated. It ends after `count` tokens, or earlier at one of `ends`, which is not yielded.
   * @throws MurmurError `USAGE` for an empty prompt, or one that leaves no room for `count` tokens; the signal's reason
   */
  generate(init: GenerationInit, signal: AbortSignal): AsyncIterable<GeneratedToken>
  /** Greedy decoding of a batch. Present where calls of `generate` at the same time share no work. */
  readonly greedy?: ((batch: GreedyBatch, signal: AbortSignal) => Promise<number[][]>) | undefined
  /**
   * What the model thinks of given tokens, from the one at index `first` on. It takes about as long as reading them as a prompt.
   * @param first must be an integer in [1, length] @param adapter see `GenerationInit`
   * @throws MurmurError `USAGE` for another one, or if the tokens before the last exceed the context; the signal's reason
   */
  review(
    tokens: readonly number[],
    first: number,
    signal: AbortSignal,
    adapter?: string,
  ): Promise<readonly ReviewedToken[]>
  /** Called when the model's parameters have changed: nothing that was computed with the old ones is used for later sequences. */
  forget(): void
  close(): Promise<void>
}

interface GreedyBatch {
  requests: readonly Pick<GenerationInit, 'prompt' | 'count'>[]
  ends: readonly number[]
}

export interface GenerationInit extends SamplerInit, Penalties {
  prompt: readonly number[]
  /** Most tokens to generate. Must be an integer >= 0. */
  count: number
  /** The same seed gives the same tokens; with integer weights only if the same is computed at a time, which changes the rounding. */
  seed: number
  /** Tokens after which a text is over. @default none */
  ends?: readonly number[]
  /** Number of most probable tokens that are reported with each generated one. @default 0 */
  alternatives?: number
  /** Name of one that the model was opened with. @default none */
  adapter?: string | undefined
  /** The memory of a `TokenMask`. The caller publishes a mask before it asks for each token. @default all tokens are allowed */
  mask?: SharedArrayBuffer
}

export interface GeneratedToken extends TokenProbability {
  /** Difference between the log-probabilities of the two most probable tokens: how sure the model is of its first choice. */
  margin: number
  /** In descending order of their probability. */
  alternatives: readonly TokenProbability[]
}

export interface TokenProbability {
  token: number
  /** Natural logarithm of the probability that the model gives the token, before temperature and truncation. */
  logProbability: number
}

/** What a model thinks of a token that it may not have chosen, given all before it. */
export interface ReviewedToken {
  /** The most probable token at its place. */
  best: number
  /** Of the token that is there. */
  logProbability: number
  /** See `GeneratedToken`. */
  margin: number
}
