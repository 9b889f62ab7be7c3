import { lowerMedian } from '../../core/math/median.ts'
import type { Absences } from './absences.ts'
import type { SharedSum, SparseComponents } from './shared-sum.ts'

/** The most that a site's weight counts, as a multiple of the median weight. */
const WEIGHT_RANGE = 16

/**
 * The powers in the automatic outer learning rate, which were chosen on the tuning recipes:
 * docs/internals/decisions/sparse-updates.md.
 */
const POWER = {
  /** The power of the number of unrelated changes. A power of 1 adds those changes up. */
  rate: 0.75,
  /** What an adapter adds to that power, and a power of the number of sites. */
  adapter: { rate: 0.25, sites: 0.1 },
}

/** The cosine from which the other sites' updates are discounted in full. */
const AGREED = 1 / 3

/**
 * The least share of a whole model's unsent change that stays in the trainer. A site that kept all that it alone has
 * learned would, on a slow link, train a model of its own.
 */
const LEAST_RETAINED = 1 / 2

/** What a site knows about one tensor. */
interface Measured {
  /** The mean cosine between this site's change and each other site's. */
  cosine: number
  isAdapter: boolean
  /** The share of the tensor's change so far that has reached the shared model. */
  delivered: number
}

/** How the change of one tensor is scaled on its way into the shared model. */
export interface OuterRate {
  /** The outer learning rate: the factor on the change, except along its leading singular vectors. */
  rate: number
  /** The outer learning rate along the leading directions. */
  leading: number
  /** The multiple of the others' updates that is taken off the unsent change: see `discount`. */
  discount: number
  /** The factor on the unsent change in the trainer. It takes `rate` out again. */
  retained: number
}

interface InfluenceComponents extends SparseComponents {
  sum: SharedSum
  absences: Pick<Absences, 'outweighing'>
}

/**
 * Computes how much this site's change counts in the shared model of `sparse` averaging, from the sites' weights and
 * the outer learning rate. That rate is a factor on the weighted mean of the sites' changes.
 */
export class Influence {
  readonly #c: InfluenceComponents
  readonly #rate: number | 'auto'

  constructor(components: InfluenceComponents, outerLearningRate: number | 'auto') {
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
   * Returns the function that gives a tensor its automatic outer learning rate. A change that other sites make too is
   * averaged with theirs, and one that only this site makes counts for more.
   */
  rates(): (tensor: Measured) => OuterRate {
    if (!this.isAutomatic) return () => ({ rate: 1, leading: 1, discount: 1, retained: 1 })
    // The effective number of sites is lower where weights are unequal.
    const sites = 1 / this.#shares().reduce((all, share) => all + share ** 2, 0)
    return ({ cosine, isAdapter, delivered }) => {
      const agreement = Math.max(0, cosine)
      const unrelated = sites / (1 + (sites - 1) * agreement)
      // An adapter bears longer steps, but a trainer can correct one that was too long only after it has been delivered.
      const share = isAdapter ? delivered : 0
      const rate = sites ** (share * POWER.adapter.sites) * unrelated ** (POWER.rate + share * POWER.adapter.rate)
      // The leading directions of an adapter's thin matrices hold much of their change.
      const leading = isAdapter ? Math.sqrt(rate) : 1
      const discount = Math.min(1, agreement / AGREED)
      return { rate, leading, discount, retained: (isAdapter ? 1 : Math.max(LEAST_RETAINED, discount)) / rate }
    }
  }

  /**
   * Returns each site's share of all weights, with this site's first. A site that is cut off keeps its share, since its
   * updates are added to the others' when it returns.
   */
  #shares(): number[] {
    const { contribution, sites, absences, sum } = this.#c
    const others = [...sites(), ...absences.outweighing]
    const own = contribution?.weight()
    const claimed = [own ?? 1, ...others.map(site => (own ? sum.claimsOf(site)?.weight || own : 1))]
    const most = WEIGHT_RANGE * lowerMedian(claimed)
    const weights = claimed.map(weight => Math.min(most, weight))
    const total = weights.reduce((all, weight) => all + weight, 0)
    return weights.map(weight => weight / total)
  }
}
