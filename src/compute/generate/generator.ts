import { MurmurError } from '../../core/errors.ts'
import type { Tokenizer } from '../data/tokenizers/tokenizer.ts'
import type { SamplerInit } from './sampler.ts'
import type { GeneratedToken, TokenGenerator } from './token-generator.ts'

interface TextInit extends SamplerInit {
  /** The text to continue; not empty. */
  prompt: string
  /** The most tokens to generate. Must be an integer >= 0. */
  count: number
  /** Seed of the sampling: the same seed gives the same text. */
  seed: number
  /** Tokens in front of the prompt. @default none */
  begins?: readonly number[]
  /** See `GenerationInit`. */
  ends?: readonly number[]
}

/** Continues a text with a language model, for any number of tokens, even beyond the model's context. */
export class TextGenerator {
  readonly #generator: TokenGenerator
  readonly #tokenizer: Tokenizer

  constructor(generator: TokenGenerator, tokenizer: Tokenizer) {
    this.#generator = generator
    this.#tokenizer = tokenizer
  }

  /** Yields the continuation as it is generated, in whole characters. */
  async *text({ prompt, begins = [], ...init }: TextInit, signal: AbortSignal): AsyncGenerator<string> {
    const tokens = [...begins, ...this.#tokenizer.encode(prompt)]
    const decoder = this.#tokenizer.decoder(tokens.at(-1))
    for await (const { token } of this.#tokens(tokens, init, signal)) {
      const piece = decoder.push(token)
      if (piece !== '') yield piece
    }
    const rest = decoder.end()
    if (rest !== '') yield rest
  }

  /**
   * Yields the generated tokens. When the sequence fills the model's context, its newer half is continued as a new one.
   */
  async *#tokens(
    prompt: readonly number[],
    init: Omit<TextInit, 'prompt' | 'begins'>,
    signal: AbortSignal,
  ): AsyncGenerator<GeneratedToken> {
    const { context } = this.#generator
    if (prompt.length >= context) {
      const message = `Expected a prompt shorter than the model's context of ${context} tokens, got ${prompt.length}`
      throw new MurmurError({ code: 'USAGE', message, details: { context, length: prompt.length } })
    }
    let seen = [...prompt]
    for (let left = init.count; left > 0; ) {
      const count = Math.min(left, context - seen.length)
      const seed = init.seed + (init.count - left)
      let made = 0
      for await (const next of this.#generator.generate({ ...init, prompt: seen, count, seed }, signal)) {
        seen.push(next.token)
        made++
        yield next
      }
      if (made < count) return
      left -= made
      seen = seen.slice(-Math.ceil(context / 2))
    }
  }
}
