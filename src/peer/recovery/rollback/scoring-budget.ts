import type { Clock } from '../../../core/time/clock.ts'
import { MOST_PAUSE_MS } from './candidate-protocol.ts'

/** Scoring candidates may take this share of a site's time, plus these milliseconds in advance. */
const TIME = { share: 0.05, advanceMs: 10_000 }

/** Sending candidates may take this share of the bytes that the site sends for averaging, plus `freeBytes` for each. */
const TRAFFIC = { share: 0.1, freeBytes: 2 ** 20 }

/**
 * A run of so few steps gets a larger share, or it would end before it could afford a candidate for three other sites.
 */
const SHORT_RUN = { steps: 100, trafficShare: 0.5 }

/** Limits the time and traffic that a site spends on scoring candidates for the best model. */
export class ScoringBudget {
  readonly #clock: Clock
  readonly #averagedBytes: () => number
  readonly #trafficShare: number
  #readyAt = -Infinity
  #othersReadyAt = -Infinity
  #usedBytes = 0

  /** @param steps the run's length, if it is given in steps */
  constructor(clock: Clock, averagedBytes: () => number, steps: number = Infinity) {
    this.#trafficShare = steps <= SHORT_RUN.steps ? SHORT_RUN.trafficShare : TRAFFIC.share
    this.#clock = clock
    this.#averagedBytes = averagedBytes
  }

  /** The milliseconds until this site has time for another candidate. */
  get pauseMs(): number {
    return Math.max(0, this.#readyAt - this.#clock.now())
  }

  /** Whether all sites, this one included, have time for another candidate. */
  get haveAllTime(): boolean {
    return this.#clock.now() >= Math.max(this.#readyAt, this.#othersReadyAt)
  }

  /** The bytes that the next candidate may take, to all sites together. */
  get bytes(): number {
    // The counter begins again with each new averager.
    this.#usedBytes = Math.min(this.#usedBytes, this.#trafficShare * this.#averagedBytes())
    return TRAFFIC.freeBytes + this.#trafficShare * this.#averagedBytes() - this.#usedBytes
  }

  spendBytes(bytes: number): void {
    this.#usedBytes = Math.min(this.#usedBytes + bytes, this.#trafficShare * this.#averagedBytes())
  }

  /**
   * Runs a task, and charges its time to the budget.
   * @param otherMs returns a running total of time that is not the task's, such as that of the steps which it waits for
   */
  async spendTime<T>(task: () => Promise<T>, otherMs: () => number = () => 0): Promise<T> {
    const [began, before] = [this.#clock.now(), otherMs()]
    try {
      return await task()
    } finally {
      const ms = Math.max(0, this.#clock.now() - began - (otherMs() - before))
      const from = Math.max(this.#readyAt, began - TIME.advanceMs / TIME.share)
      this.#readyAt = Math.min(from + ms / TIME.share, began + MOST_PAUSE_MS)
    }
  }

  /** Notes the longest pause that any site has asked for before the next candidate. */
  onOthersPause(ms: number): void {
    this.#othersReadyAt = this.#clock.now() + ms
  }
}
