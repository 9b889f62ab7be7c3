import type { LargerModels, RemoteToken, Review } from '../../compute/generate/larger-models.ts'
import type { GenerationInit } from '../../compute/generate/token-generator.ts'
import type { TokenRedaction } from './token-redaction.ts'

/** Wraps the larger remote models so that they never see personal data. What they write contains placeholders. */
export class RedactedModels implements LargerModels {
  readonly #larger: LargerModels
  readonly #redaction: TokenRedaction

  constructor(larger: LargerModels, redaction: TokenRedaction) {
    this.#larger = larger
    this.#redaction = redaction
  }

  get context(): number {
    return this.#larger.context
  }

  generate(init: GenerationInit, signal: AbortSignal): AsyncIterable<RemoteToken> {
    const prompt = this.#redaction.apply(init.prompt).tokens
    const count = Math.min(init.count, Math.max(1, this.context - prompt.length)) // placeholders may be longer
    return this.#larger.generate({ ...init, prompt, count }, signal)
  }

  /**
   * Has a larger model review the redacted sequence. Tokens that were replaced count as agreed, as it never saw them.
   */
  async review(tokens: readonly number[], first: number, signal: AbortSignal): Promise<Review> {
    const redacted = this.#redaction.apply(tokens)
    const places = redacted.places.slice(first)
    const from = places.find(place => place !== undefined)
    const { by, tokens: reviewed } = await this.#larger.review(redacted.tokens, from ?? 1, signal)
    return {
      by,
      tokens: places.map((place, i) => {
        const given = place === undefined ? undefined : reviewed[place - from!]
        return given ?? { best: tokens[first + i]!, logProbability: 0, margin: 0 }
      }),
    }
  }
}
