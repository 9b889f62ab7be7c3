import { lowerMedian, median } from '../../core/median.ts'
import { remember } from '../../core/remember.ts'
import { distanceBetween } from './distances.ts'
import { sampleOf } from './value-sample.ts'

/** Shares of the way to a partner that lead back to the start: above the first it is suspect, if the usual partner is below the second. */
const BACKWARDS = { suspect: 0.7, usual: 0.5 }

/** Meetings that are needed, and remembered. */
const MEETINGS = { least: 3, most: 8 }
const MOST_PARTNERS = 64

/**
 * Finds a partner that undoes training. On disjoint data the loss cannot, since every honest partner raises it too. But sites that
 * make equal steps are equally far from where they began, whatever their data.
 */
export class RollbackWatch {
  readonly #start: Float32Array
  readonly #shares = new Map<string, number[]>()

  constructor(start: Float32Array) {
    this.#start = sampleOf(start)
  }

  /** Takes note of a meeting. @param half half of the way from the partner's values to `values` */
  isRollingBack(partner: string, values: Float32Array, half: Float32Array): boolean {
    const own = sampleOf(values)
    const theirs = sampleOf(half).map((part, i) => own[i]! - 2 * part)
    const share =
      (distanceBetween(own, this.#start) - distanceBetween(theirs, this.#start)) / distanceBetween(own, theirs)
    const shares = [...(this.#shares.get(partner) ?? []), share || 0].slice(-MEETINGS.most)
    remember(this.#shares, partner, shares, MOST_PARTNERS)
    const others = [...this.#shares].flatMap(([peer, each]) => (peer === partner ? [] : median(each)))
    if (shares.length < MEETINGS.least || others.length < 2) return false
    return Math.min(share, median(shares)) > BACKWARDS.suspect && lowerMedian(others) < BACKWARDS.usual
  }
}
