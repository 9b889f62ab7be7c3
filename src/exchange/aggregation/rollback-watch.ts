import { lowerMedian, median } from '../../core/math/median.ts'
import { remember } from '../../core/math/remember.ts'
import { distanceBetween } from './distances.ts'
import { sampleOf } from './value-sample.ts'

/**
 * Thresholds for the share of the way to a partner that leads back to the start. A partner above `suspect` is refused,
 * if the usual partner is below `usual`.
 */
const BACKWARDS = { suspect: 0.7, usual: 0.5 }

/** The number of meetings that are needed for a judgement, and that are remembered. */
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

  /**
   * Records a meeting, and returns whether the partner undoes training. @param half half of the way from the partner's
   * values to `values`
   */
  isRollingBack(partner: string, values: Float32Array, half: Float32Array): boolean {
    const own = sampleOf(values)
    const theirs = sampleOf(half).map((value, i) => own[i]! - 2 * value)
    const share =
      (distanceBetween(own, this.#start) - distanceBetween(theirs, this.#start)) / distanceBetween(own, theirs)
    const shares = [...(this.#shares.get(partner) ?? []), share || 0].slice(-MEETINGS.most)
    remember(this.#shares, partner, shares, MOST_PARTNERS)
    const others = [...this.#shares].flatMap(([peer, each]) => (peer === partner ? [] : median(each)))
    if (shares.length < MEETINGS.least || others.length < 2) return false
    return Math.min(share, median(shares)) > BACKWARDS.suspect && lowerMedian(others) < BACKWARDS.usual
  }
}
