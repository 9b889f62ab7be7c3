/** Tokens that must agree with an earlier place. */
const ORDER = 3
/** More than any vocabulary, so that a key tells three tokens apart; two places with one key would only cost a wrong guess. */
const BASE = 200_003
/** Weight of the newest guess in the share of right ones. */
const NEWEST = 0.15

/** What is expected to follow a sequence. */
export interface Guess {
  token: number
  /** Share of the last guesses that were right. */
  chance: number
}

/**
 * Guesses the next token of a sequence that repeats itself: the one that followed the last three tokens where they stood before. Saxena 2023, Prompt
 * Lookup Decoding; the share of right guesses is also learnt while nobody uses them.
 */
export class PromptLookup {
  readonly #tokens: readonly number[]
  /** By the three tokens in front of it: the place of the token that came last. */
  readonly #followers = new Map<number, number>()
  #indexed = ORDER
  #guess: { at: number; token: number } | undefined
  #chance = 0.5

  /** @param tokens may grow */
  constructor(tokens: readonly number[]) {
    this.#tokens = tokens
  }

  /** @returns undefined if the last tokens are new together */
  next(): Guess | undefined {
    const tokens = this.#tokens
    this.#learn()
    for (; this.#indexed < tokens.length; this.#indexed++)
      this.#followers.set(this.#keyAt(this.#indexed), this.#indexed)
    const place = this.#followers.get(this.#keyAt(tokens.length))
    if (place === undefined) return undefined
    this.#guess = { at: tokens.length, token: tokens[place]! }
    return { token: tokens[place]!, chance: this.#chance }
  }

  #learn(): void {
    if (!this.#guess) return
    const isRight = this.#tokens[this.#guess.at] === this.#guess.token
    this.#chance += NEWEST * (Number(isRight) - this.#chance)
    this.#guess = undefined
  }

  /** Of the tokens in front of an index. */
  #keyAt(end: number): number {
    const [a, b, c] = this.#tokens.slice(end - ORDER, end)
    return ((a ?? 0) * BASE + (b ?? 0)) * BASE + (c ?? 0)
  }
}
