import { lowerMedian } from '../../core/median.ts'
import { USUAL_PERIOD } from './schedule.ts'
import type { SharedSum, SparseComponents } from './shared-sum.ts'

/** The most that a site's weight counts, as a multiple of the median weight. */
const WEIGHT_RANGE = 16

/**
 * The constants of the automatic outer learning rate, which were chosen on the tuning recipes:
 * docs/internals/decisions/sparse-updates.md.
 */
const RULE = {
  /** What each further site adds to the outer learning rate, and its limit. */
  perSite: 1.5,
  most: 16,
  /** The rate is divided by (1 + cosine × other sites, up to `agreeing`) to the power of `caution`. */
  agreeing: 2,
  caution: 2.5,
  /**
   * The rate exceeds `safe` only as far as the usual period then changes a matrix by the share `trusted` of its norm.
   */
  safe: 1.75,
  trusted: 0.7,
  /**
   * Where less than `delivered` arrives, sites that agree get up to `rate` in all directions, since the few entries
   * must stand in for the rest. Leading directions overshoot first, so they have a lower `trusted`. That limit does not
   * apply in a short run, which gains more than overshooting costs.
   */
  starved: { delivered: 0.75, rate: 2, trusted: 0.04 },
  /** Cosines at which sites begin to agree, and agree fully. */
  agreed: { from: 0.03, fully: 1 / 3 },
}

/** What a site has measured about the change of one matrix. */
interface Measured {
  /** The mean cosine between two sites' changes. */
  cosine: number
  /** The norm of the change in `USUAL_PERIOD` steps, over the matrix's norm. */
  relative: number
  /** The share of this site's change that was delivered; 1 unless a starved link holds it back. */
  delivered: number
}

/** How the change of one matrix is scaled on its way into the shared model. */
export interface OuterRate {
  /** The outer learning rate: the factor on the change, except along its leading singular vectors. */
  rate: number
  /** The outer learning rate along the leading directions. */
  leading: number
  /** The multiple of the others' updates that is taken off the unsent change: see `discount`. */
  discount: number
  /**
   * The share of the unsent change that stays in the trainer: what the sites have in common, at the length that it had
   * there.
   */
  retained: number
}

/**
 * Computes how much this site's change counts in the shared model of `sparse` averaging, from the sites' weights and
 * the outer learning rate. That rate is a factor on the weighted mean of the sites' changes.
 */
export class Influence {
  readonly #c: SparseComponents & { sum: SharedSum }
  readonly #rate: number | 'auto'

  constructor(components: SparseComponents & { sum: SharedSum }, outerLearningRate: number | 'auto') {
    this.#c = components
    this.#rate = outerLearningRate
  }

  get isAutomatic(): boolean {
    return this.#rate === 'auto'
  }

  get explicitRate(): number | undefined {
    return this.#rate === 'auto' ? undefined : this.#rate
  }

  /** This site's share of all weights, times a rate that the user has set. */
  get factor(): number {
    return this.#shares()[0]! * (this.explicitRate ?? 1)
  }

  /** The largest `factor` that an honest site can have. */
  get largestFactor(): number {
    const share = this.#c.contribution?.hasEqualSteps === false ? 1 : 1 / 2
    return this.#rate === 'auto' ? 1 : Math.max(1, share * this.#rate)
  }

  /**
   * Returns the function that gives a matrix its automatic outer learning rate: unrelated changes add up, and equal
   * ones are averaged.
   */
  rates(): (matrix: Measured) => OuterRate {
    if (!this.isAutomatic) return () => ({ rate: 1, leading: 1, discount: 1, retained: 1 })
    const isShort = (this.#c.contribution?.period() ?? Infinity) < USUAL_PERIOD
    // The effective number of other sites, which is lower where weights are unequal.
    const others = 1 / this.#shares().reduce((all, share) => all + share ** 2, 0) - 1
    const most = Math.min(RULE.most, 1 + RULE.perSite * others)
    return ({ cosine, relative, delivered }) => {
      const agreement = cosine < RULE.agreed.from ? 0 : Math.min(1, cosine / RULE.agreed.fully)
      const starved = Math.min(RULE.starved.rate, 1 + others, RULE.starved.delivered / delivered)
      const allowed = isShort ? starved : Math.min(starved, RULE.starved.trusted / relative)
      const leading = 1 + agreement * Math.max(0, allowed - 1)
      const overlap = 1 + Math.min(RULE.agreeing, others) * Math.max(0, cosine)
      const trusted = Math.max(RULE.safe, RULE.trusted / relative)
      const rate = Math.max(leading, Math.min(trusted, most / overlap ** RULE.caution))
      // A matrix that changes so fast has soon outrun what is unsent, however little the sites agree.
      const discount = Math.max(trusted > RULE.safe ? 0 : 1, agreement * (rate - 1))
      return { rate, leading, discount, retained: agreement / rate }
    }
  }

  /** Returns each site's share of all weights, with this site's first. */
  #shares(): number[] {
    const { contribution, sites, sum } = this.#c
    const own = contribution?.weight()
    const claimed = [own ?? 1, ...sites().map(site => (own ? sum.claimsOf(site)?.weight || own : 1))]
    const most = WEIGHT_RANGE * lowerMedian(claimed)
    const weights = claimed.map(weight => Math.min(most, weight))
    const total = weights.reduce((all, weight) => all + weight, 0)
    return weights.map(weight => weight / total)
  }
}
