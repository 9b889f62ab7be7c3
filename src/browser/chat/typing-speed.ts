import type { Figures } from './conversation.ts'

/** Measures how an answer comes. */
export class TypingSpeed {
  readonly #now: () => number
  readonly #began: number
  #first: number | undefined
  #last = 0
  #pieces = 0
  #characters = 0

  /** @param now milliseconds from any moment on */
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

  /** @param tokens as the server counted them; an answer that was stopped has as many as pieces, or a few more */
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
