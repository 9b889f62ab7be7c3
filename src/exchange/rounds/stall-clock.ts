import { SLOWEST_LINK } from '../../core/mesh/slowest-link.ts'
import type { Clock } from '../../core/time/clock.ts'

const LONGEST_PERIOD_MS = 8000

/** The number of periods for which a sign of progress counts. */
const VALID_PERIODS = 2

/** The bytes that a member receives for each value in a dense averaging round. */
const BYTES_A_VALUE = 8

/**
 * A clock for the time in which an averaging round makes no progress. It stands still while values arrive here or at
 * another member: in a ring, most members see nothing while one slow link works. A round gains at most what the slowest
 * link would need, whatever members claim.
 */
export class StallClock {
  readonly #clock: Clock
  readonly #period: number
  readonly #allowance: number
  #sample = { at: 0, bytes: 0 }
  #movingUntil = 0
  #stoodStill = 0
  #left = 0

  constructor(clock: Clock, { timeout, longest }: { timeout: number; longest: number }) {
    this.#clock = clock
    this.#period = Math.min(LONGEST_PERIOD_MS, timeout / 8)
    this.#allowance = (BYTES_A_VALUE * longest) / SLOWEST_LINK
  }

  /** Renews the allowance for a new round. @param bytes the bytes received in all rounds so far */
  beginRound(bytes: number): void {
    this.#left = this.#allowance
    this.#sample = { at: this.#clock.now(), bytes }
  }

  /** Whether enough bytes have arrived in the period that has just ended. It is true at most once a period. */
  hasMoved(bytes: number): boolean {
    const [last, at] = [this.#sample, this.#clock.now()]
    if (at - last.at < this.#period) return false
    this.#sample = { at, bytes }
    const isEnough = bytes - last.bytes > (SLOWEST_LINK / 2) * this.#period
    if (isEnough) this.onProgress()
    return isEnough
  }

  onProgress(): void {
    this.#movingUntil = this.#clock.now() + VALID_PERIODS * this.#period
  }

  /** Whether values have lately arrived here or at another member, within the round's allowance. */
  get isMoving(): boolean {
    return this.#clock.now() < this.#movingUntil && this.#left > 0
  }

  /** Accounts for time that has passed. @returns how many of these milliseconds were without progress */
  pass(ms: number): number {
    const moving = this.isMoving ? Math.min(ms, this.#left) : 0
    this.#left -= moving
    this.#stoodStill += moving
    return ms - moving
  }

  /** Accounts for time that counts against no deadline. */
  hold(ms: number): void {
    this.#stoodStill += ms
  }

  async sleep(ms: number, signal?: AbortSignal): Promise<void> {
    for (let left = ms; left > 0; ) {
      const before = this.#stoodStill
      await this.#clock.sleep(Math.max(left, this.#period), signal)
      left = this.#stoodStill - before
    }
  }
}
