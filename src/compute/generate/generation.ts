import { usage } from '../../core/errors.ts'
import { type Random, random } from '../../core/math/random.ts'
import { hasPenalties, penalize } from './penalties.ts'
import { reviewed, withProbability } from './probabilities.ts'
import { type Sampler, sampler } from './sampler.ts'
import type { GeneratedToken, GenerationInit, ReviewedToken, TokenReader } from './token-generator.ts'
import { TokenMask } from './token-mask.ts'

/** Sizes of the model that generates. */
export interface GenerationLimits {
  /** Longest sequence, in tokens. */
  context: number
  /** Size of the tokenizer's vocabulary. The model may have more logits if its vocabulary was rounded up. */
  symbols: number
}

/** A sequence that grows by one drawn token at a time. */
export class Generation implements TokenReader<GeneratedToken> {
  /** The prompt and the tokens generated so far. */
  readonly tokens: number[]
  readonly #init: GenerationInit
  readonly #symbols: number
  readonly #sample: Sampler
  readonly #random: Random
  readonly #end: number
  readonly #mask: TokenMask | undefined

  /** @throws MurmurError `USAGE` */
  constructor(init: GenerationInit, { context, symbols }: GenerationLimits) {
    const { prompt, count, seed } = init
    if (prompt.length === 0) throw usage('Expected a prompt of at least one token')
    if (prompt.length + count > context) {
      throw usage(
        `Expected at most ${context} tokens, the model's context, got ${prompt.length} of the prompt and ${count} to generate`,
      )
    }
    this.tokens = [...prompt]
    this.#init = init
    this.#symbols = symbols
    this.#sample = sampler(init)
    this.#random = random(seed).fork('generate')
    this.#end = prompt.length + count
    this.#mask = init.mask && new TokenMask(init.mask)
  }

  get wanted(): number {
    return this.tokens.length - 1
  }

  get isComplete(): boolean {
    return this.tokens.length >= this.#end
  }

  isReady(): boolean {
    return this.#mask?.isReady() ?? true
  }

  /**
   * Samples the next token from the logits, and appends it.
   * @returns the token, or undefined if it is an end token or the mask allows none
   */
  read(logits: Float32Array): GeneratedToken | undefined {
    const own = logits.subarray(0, Math.min(this.#symbols, logits.length))
    const isPenalized = hasPenalties(this.#init)
    const adjusted = isPenalized || this.#mask ? own.slice() : own // reported probabilities stay the model's own
    if (isPenalized) penalize(adjusted, this.tokens.slice(this.#init.prompt.length), this.#init)
    if (this.#mask && !this.#mask.apply(adjusted)) return undefined
    const token = this.#sample(adjusted, this.#random)
    if (this.#init.ends?.includes(token)) return undefined
    this.tokens.push(token)
    return withProbability(own, token, this.#init.alternatives)
  }
}

/** Compares the tokens of a given sequence with what the model expects at their places. */
export class Review implements TokenReader<ReviewedToken> {
  /** The model's input. As in training, the last token is only predicted, so it needs no place in the context. */
  readonly tokens: readonly number[]
  readonly #all: readonly number[]
  readonly #symbols: number
  #next: number

  /** @param first index of the first token that is reviewed @throws MurmurError `USAGE` */
  constructor(tokens: readonly number[], first: number, { context, symbols }: GenerationLimits) {
    if (tokens.length > context + 1)
      throw usage(`Expected at most ${context + 1} tokens to review, got ${tokens.length}`)
    if (!Number.isInteger(first) || first < 1 || first > tokens.length)
      throw usage(`Expected to review from a token in [1, ${tokens.length}] on, got ${first}`)
    const strange = tokens.find(token => !(Number.isInteger(token) && token >= 0 && token < symbols))
    if (strange !== undefined) throw usage(`Expected tokens in [0, ${symbols}), got ${strange}`)
    this.tokens = tokens.slice(0, context)
    this.#all = tokens
    this.#symbols = symbols
    this.#next = first
  }

  get wanted(): number {
    return this.#next - 1
  }

  get isComplete(): boolean {
    return this.#next >= this.#all.length
  }

  read(logits: Float32Array): ReviewedToken {
    return reviewed(logits.subarray(0, this.#symbols), this.#all[this.#next++]!)
  }
}
