import { median } from '../../core/math/median.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Decoder } from './decoder.ts'

/** The number of recent passes of each kind whose time is remembered. */
const REMEMBERED = 9
/** Of the guesses that do not seem to pay, one in this many is used anyway, to measure the time again. */
const RETRY = 32
/** The number of pairs that are compared with single tokens before pairs are trusted. One pair may agree by chance. */
const COMPARED = 4

/**
 * Speculative decoding by one token: computes a token of one sequence together with the one that is guessed to follow,
 * where this is faster and leaves the logits unchanged.
 */
export class PairedPasses {
  readonly #decoder: Decoder
  readonly #clock: Clock
  /** Milliseconds of the last passes with one token, and with two. */
  readonly #times: readonly [number[], number[]] = [[], []]
  /**
   * The number of pairs still to compare. Whether tokens have the same logits together as apart, to the bit, depends on
   * the weights and the processor.
   */
  #toCompare = COMPARED
  #isExact = true
  #declined = 0

  constructor(decoder: Decoder, clock: Clock) {
    this.#decoder = decoder
    this.#clock = clock
  }

  /**
   * Returns whether to compute a guessed token along with the next one.
   * @param chance the probability that the guess is right
   */
  pays(chance: number): boolean {
    if (!this.#isExact || this.#toCompare > 0) return this.#isExact
    const [one, two] = this.#times.map(median) as [number, number]
    return (1 + chance) * one > two || ++this.#declined % RETRY === 0
  }

  /**
   * Computes tokens behind the first `length` of a sequence.
   * @param tokens one or two new tokens
   * @returns the logits that follow each of them
   */
  async run(sequence: number, length: number, tokens: readonly number[]): Promise<Float32Array> {
    const logits = await this.#time(sequence, length, tokens)
    if (tokens.length === 1 || this.#toCompare === 0) return logits
    const apart = new Float32Array(logits.length)
    for (const [i, token] of tokens.entries())
      apart.set(await this.#time(sequence, length + i, [token]), i * this.#decoder.vocabulary)
    this.#toCompare--
    this.#isExact &&= logits.every((logit, i) => logit === apart[i])
    return apart
  }

  async #time(sequence: number, length: number, tokens: readonly number[]): Promise<Float32Array> {
    const start = this.#clock.now()
    const wanted = Int32Array.from(tokens.keys())
    const step = { first: sequence, lengths: [length], tokens: Int32Array.from(tokens), wanted }
    const logits = await this.#decoder.run(step)
    const times = this.#times[tokens.length - 1]!
    times.push(this.#clock.now() - start)
    if (times.length > REMEMBERED) times.shift()
    return logits
  }
}
