import type { TokenDecoder } from '../../compute/data/tokenizers/tokenizer.ts'
import type { GeneratedToken } from '../../compute/generate/token-generator.ts'
import { longestBeginning } from './longest-beginning.ts'

/** A token of an answer. */
export interface PlacedToken extends GeneratedToken {
  /** Where its text begins, in characters of the answer. */
  offset: number
}

/** Text that is certain to belong to an answer, and the tokens that end in it. */
export interface TextChunk {
  text: string
  tokens: readonly PlacedToken[]
}

const NOTHING: TextChunk = { text: '', tokens: [] }

/**
 * Turns tokens into the text of an answer, which ends before the first of some stop strings, also where one spans
 * several tokens.
 */
export class AnswerText {
  readonly #decoder: TokenDecoder
  readonly #stops: readonly string[]
  /** Text that may still turn out to begin a stop string. */
  #held = ''
  /** The number of characters that have been released, before the held ones. */
  #released = 0
  #tokens: PlacedToken[] = []
  #stopped = false

  constructor(decoder: TokenDecoder, stops: readonly string[]) {
    this.#decoder = decoder
    this.#stops = stops
  }

  /** Whether a stop string has come: the text is complete. */
  get stopped(): boolean {
    return this.#stopped
  }

  /** Adds a token, and returns the text that it makes certain, which is often empty. */
  push(token: GeneratedToken): TextChunk {
    this.#tokens.push({ ...token, offset: this.#released + this.#held.length })
    this.#held += this.#decoder.push(token.token)
    return this.#release(this.#certain())
  }

  /** Returns the remaining text. Call it when no more tokens come. */
  end(): TextChunk {
    if (this.#stopped) return NOTHING
    this.#held += this.#decoder.end()
    const certain = this.#certain()
    return this.#release(this.#stopped ? certain : this.#held.length)
  }

  /** Returns how many of the held characters belong to the answer. */
  #certain(): number {
    const found = this.#stops.map(stop => this.#held.indexOf(stop)).filter(at => at >= 0)
    this.#stopped = found.length > 0
    return this.#stopped ? Math.min(...found) : this.#held.length - longestBeginning(this.#held, this.#stops)
  }

  #release(length: number): TextChunk {
    if (length === 0) return NOTHING
    const text = this.#held.slice(0, length)
    this.#held = this.#held.slice(length)
    this.#released += length
    const next = this.#tokens.findIndex(({ offset }) => offset >= this.#released)
    const tokens = this.#tokens.splice(0, next < 0 ? this.#tokens.length : next)
    return { text, tokens }
  }
}
