import { lowerMedian } from '../../core/median.ts'
import { remember } from '../../core/remember.ts'
import type { PeerId } from '../../network/transport.ts'
import type { SparseComponents } from './shared-sum.ts'
import { DENSITY } from './update.ts'

/** Local steps in which a site publishes every part once, unless the run is short. */
export const USUAL_PERIOD = 10

/** A short run publishes more often, but only while a step's parts have at most this many values. */
const VALUES_PER_STEP = 2 ** 22

/** Another site's weight counts within this factor of the median. */
const WEIGHT_RANGE = 16

const MOST_SITES = 256

export interface InfluenceSettings {
  every: number | 'auto'
  outerLearningRate: number | 'auto'
}

/** How often a site publishes its change, and how much that counts in the shared model. */
export class Influence {
  readonly #c: SparseComponents
  readonly #settings: InfluenceSettings
  readonly #weights = new Map<PeerId, number>()

  constructor(components: SparseComponents, settings: InfluenceSettings) {
    this.#c = components
    this.#settings = settings
  }

  /** Local steps between two updates of a part. */
  get period(): number {
    const { contribution, parts } = this.#c
    if (this.#settings.every !== 'auto') return this.#settings.every
    const least = Math.ceil((parts.length * parts[0]!.length) / VALUES_PER_STEP)
    return Math.min(USUAL_PERIOD, Math.max(least, contribution?.period() ?? Infinity))
  }

  /** This site's share of all weights, times the outer learning rate. @param steps that the change took */
  factor(density: number, steps: number): number {
    const own = this.#c.contribution?.weight()
    const weights = [own ?? 1, ...this.#c.sites().map(site => (own ? this.#weights.get(site) || own : 1))]
    const most = WEIGHT_RANGE * lowerMedian(weights)
    const total = weights.reduce((sum, weight) => sum + Math.min(most, weight), 0)
    return (this.#outerRate(density, steps) * Math.min(most, weights[0]!)) / total
  }

  /** Of an honest site's `Update.scale`, which is its factor times the root of its period. */
  get largestScale(): number {
    const { every } = this.#settings
    const share = this.#c.contribution?.hasEqualSteps === false ? 1 : 1 / 2
    return Math.max(1, share * this.#outerRate(DENSITY.least, 0)) * Math.sqrt(every === 'auto' ? USUAL_PERIOD : every)
  }

  note(site: PeerId, weight: number): void {
    remember(this.#weights, site, weight, MOST_SITES)
  }

  /** The sparser the updates, the fewer sites move the same value at once, and the further each may: docs/decisions/sparse-updates.md. */
  #outerRate(density: number, steps: number): number {
    const { outerLearningRate } = this.#settings
    if (outerLearningRate !== 'auto') return outerLearningRate
    const sites = 1 + this.#c.sites().length
    const rate = Math.min(sites, Math.min(2, Math.sqrt(sites)) * Math.min(2, Math.cbrt(DENSITY.most / density)))
    // In a longer period, sites get nearer to their own optima, which a high rate would overshoot.
    return 1 + (rate - 1) * Math.min(1, USUAL_PERIOD / Math.max(1, steps))
  }
}
