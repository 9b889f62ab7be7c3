import type { Figures } from './conversation.ts'

/** Measures how soon and how fast the pieces of an answer arrive. */
export class TypingSpeed {
  readonly #now: () => number
  readonly #began: number
  #first: number | undefined
  #last = 0
  #pieces = 0
  #characters = 0

  /** @param now returns the time in milliseconds since any fixed moment */
  constructor(now: () => number) {
    this.#now = now
    this.#began = now()
  }

  add(text: string): void {
    this.#last = this.#now()
    this.#first ??= this.#last
    this.#pieces++
    this.#characters += text.length
  }

  /**
   * Returns the figures of the answer once it has ended.
   * @param tokens the server's count. A stopped answer has none, so its pieces are counted, which may be a few too few.
   */
  figures(ending: Figures['ending'], tokens = this.#pieces): Figures {
    const first = this.#first
    const seconds = first === undefined ? 0 : (this.#last - first) / 1000
    return {
      tokens,
      characters: this.#characters,
      firstMs: first === undefined ? undefined : first - this.#began,
      tokensPerSecond: seconds > 0 ? (tokens - 1) / seconds : undefined,
      ending,
    }
  }
}
