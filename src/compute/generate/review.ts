import { usage } from '../../core/errors.ts'
import type { GenerationLimits } from './generation.ts'
import { reviewed } from './probabilities.ts'
import type { ReviewedToken } from './token-generator.ts'
import type { TokenReader } from './token-reader.ts'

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
