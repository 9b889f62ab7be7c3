import { sha256Of } from '../../../core/bytes/sha256.ts'
import type { Tokenizer } from '../tokenizers/tokenizer.ts'

/** Most experts of a model: limits the size of a router, which every joiner fetches. */
export const MOST_EXPERTS = 64

/**
 * Tokens of a sequence that the router looks at. With fewer it errs more often; more would be unknown when a prompt is
 * routed.
 */
export const PREFIX = 32

/** Pairs of bytes, of which the lower seven bits count: all of ASCII, and enough of other scripts to tell them apart. */
export const PAIRS = 128 * 128
const BITS = 127

/** Bytes of a router for each expert: a handicap, and the cost of each pair. */
export const BYTES_PER_EXPERT = 4 + PAIRS

/**
 * Assigns sequences of text to experts, without labels. Each expert has a table of how unusual every pair of bytes is in its
 * text; a sequence goes to the expert for which its first tokens cost least. All numbers are integers, so every machine comes
 * to the same result.
 */
export class Router {
  readonly content: Uint8Array
  readonly experts: number
  readonly #tokenizer: Pick<Tokenizer, 'bytesOf'>
  readonly #handicaps: Int32Array
  /** The cost of each pair for each expert. A pair's costs for all experts lie side by side. */
  readonly #costs: Uint8Array
  readonly #sums: Int32Array

  /** @param content `BYTES_PER_EXPERT` bytes for each expert: the handicaps, little-endian, and the costs */
  constructor(content: Uint8Array, tokenizer: Pick<Tokenizer, 'bytesOf'>) {
    const { byteOffset, length, buffer } = content
    const view = new DataView(buffer, byteOffset, length)
    this.content = content
    this.experts = length / BYTES_PER_EXPERT
    this.#tokenizer = tokenizer
    this.#handicaps = Int32Array.from({ length: this.experts }, (_, expert) => view.getInt32(4 * expert, true))
    this.#costs = content.subarray(4 * this.experts)
    this.#sums = new Int32Array(this.experts)
  }

  /** The expert of a sequence of tokens. */
  route(tokens: Int32Array): number {
    const costs = this.#costsOf(tokens)
    return costs.indexOf(Math.min(...costs))
  }

  /** How much more a sequence costs an expert than the one that it belongs to; 0 for that one. */
  distance(tokens: Int32Array, expert: number): number {
    const costs = this.#costsOf(tokens)
    return costs[expert]! - Math.min(...costs)
  }

  #costsOf(tokens: Int32Array): Int32Array {
    const sums = this.#sums
    sums.set(this.#handicaps)
    const { experts } = this
    const costs = this.#costs
    forEachPair(tokens.subarray(0, PREFIX), this.#tokenizer, pair => {
      for (let expert = 0; expert < experts; expert++) sums[expert]! += costs[pair * experts + expert]!
    })
    return sums
  }
}

/** Visits the pairs of neighbouring bytes in the text of some tokens, as indices below `PAIRS`. */
export function forEachPair(
  tokens: Int32Array,
  { bytesOf }: Pick<Tokenizer, 'bytesOf'>,
  visit: (pair: number) => void,
): void {
  let previous = -1
  for (let i = 0; i < tokens.length; i++) {
    const bytes = bytesOf(tokens[i]!)
    for (let j = 0; j < bytes.length; j++) {
      const symbol = bytes[j]! & BITS
      if (previous >= 0) visit(128 * previous + symbol)
      previous = symbol
    }
  }
}

/** Returns the hexadecimal hash that identifies a router in a run's specification. */
export const routerHash = (content: Uint8Array): string => sha256Of(content)
