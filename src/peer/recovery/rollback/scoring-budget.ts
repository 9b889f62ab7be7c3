import type { Clock } from '../../../core/time/clock.ts'
import type { MeasuringBudget } from '../../training/report/measuring-budget.ts'
import { MOST_PAUSE_MS } from './candidate-protocol.ts'

/** Sending candidates may take this share of the bytes that the site sends for averaging, plus `freeBytes` for each. */
const TRAFFIC = { share: 0.1, freeBytes: 2 ** 20 }

/**
 * A run of so few steps gets a larger share, or it would end before it could afford a candidate for three other sites.
 */
const SHORT_RUN = { steps: 100, trafficShare: 0.5 }

interface ScoringBudgetComponents {
  clock: Pick<Clock, 'now'>
  budget: Pick<MeasuringBudget, 'time' | 'charge' | 'candidatePauseMs'>
}

/** Limits the traffic that a site spends on candidates for the best model, and tells when all sites have time for one. */
export class ScoringBudget {
  readonly #c: ScoringBudgetComponents
  readonly #averagedBytes: () => number
  readonly #trafficShare: number
  #readyAt = -Infinity
  #othersReadyAt = -Infinity
  #usedBytes = 0

  /** @param steps the run's length, if it is given in steps */
  constructor(components: ScoringBudgetComponents, averagedBytes: () => number, steps: number = Infinity) {
    this.#trafficShare = steps <= SHORT_RUN.steps ? SHORT_RUN.trafficShare : TRAFFIC.share
    this.#c = components
    this.#averagedBytes = averagedBytes
  }

  /** The milliseconds until this site has time for another candidate. */
  get pauseMs(): number {
    return Math.max(0, this.#readyAt - this.#c.clock.now())
  }

  /** Whether all sites, this one included, have time for another candidate. */
  get haveAllTime(): boolean {
    return this.#c.clock.now() >= Math.max(this.#readyAt, this.#othersReadyAt)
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
   * Scores a candidate, and charges its time. The pause is fixed here, because it is a promise to the other sites: if
   * this site then refused their candidate, they would have scored it in vain.
   */
  async spendTime<T>(score: () => Promise<T>): Promise<T> {
    const { budget, clock } = this.#c
    const stop = budget.time()
    try {
      return await score()
    } finally {
      budget.charge('candidates', stop())
      this.#readyAt = clock.now() + Math.min(budget.candidatePauseMs, MOST_PAUSE_MS)
    }
  }

  /** Notes the longest pause that any site has asked for before the next candidate. */
  onOthersPause(ms: number): void {
    this.#othersReadyAt = this.#c.clock.now() + ms
  }
}
