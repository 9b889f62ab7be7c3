/** The number of last tokens that must match an earlier place in the sequence. */
const ORDER = 3
/**
 * The base in which three tokens form a key. It exceeds most vocabularies, and two places with one key would only cost
 * a wrong guess.
 */
const BASE = 200_003
/** The weight of the newest guess in the moving average of how often guesses are right. */
const NEWEST = 0.15

/** A token that is expected to follow a sequence. */
export interface Guess {
  token: number
  /** The share of recent guesses that were right. */
  chance: number
}

/**
 * Guesses the next token of a sequence that repeats itself: the one that followed the last three tokens where they
 * stood before (Saxena 2023, Prompt Lookup Decoding). It tracks the share of right guesses even while nobody uses them.
 */
export class PromptLookup {
  readonly #tokens: readonly number[]
  /** For the key of each three tokens, the index of the token that most recently followed them. */
  readonly #followers = new Map<number, number>()
  #indexed = ORDER
  #guess: { at: number; token: number } | undefined
  #chance = 0.5

  /** @param tokens the sequence, which its owner may append to */
  constructor(tokens: readonly number[]) {
    this.#tokens = tokens
  }

  /** Returns a guess at the next token, or undefined if the last three tokens have not occurred together before. */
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

  /** Returns the key of the three tokens before an index. */
  #keyAt(end: number): number {
    const [a, b, c] = this.#tokens.slice(end - ORDER, end)
    return ((a ?? 0) * BASE + (b ?? 0)) * BASE + (c ?? 0)
  }
}
