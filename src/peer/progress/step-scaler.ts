import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import { lowerMedian, median } from '../../core/math/median.ts'
import type { Reputation } from '../../core/mesh/reputation.ts'
import { ALONE, type GradientNorms, normsForSgd, type StepScaling } from '../../core/model/step-scaling.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { hasSites } from '../../run/specification/sites.ts'
import type { Disclosure } from '../disclosure/disclosure.ts'
import { rulesOf } from '../member/rules.ts'
import { isLeftOut } from '../member/vitals.ts'
import { relativeWeights } from '../sites/contribution.ts'
import type { Roster, Site } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'

/** A site's usual gradient norm is the median of so many steps. */
const RECENT = 9

/** A gradient is a spike beyond this multiple of the usual norm. */
const SPIKE = 2

/** Whatever other sites claim, the common norm stays within this factor of a site's own. */
const CLAIM_RANGE = 10

interface StepScalerComponents {
  trainer: Pick<PeerTrainer, 'scaleSteps'>
  plan: Pick<SitePlan, 'pace' | 'weight' | 'isOwnLoop'>
  roster: Roster
  disclosure: Pick<Disclosure, 'allows' | 'isPrivate'>
  reputation: Pick<Reputation, 'isProven'>
}

/**
 * Tells the trainer after each step how to scale the next one beside the other sites (docs/internals/decisions/pooled-steps.md).
 * It does nothing where gradients are summed, since the optimizer then sees the pooled gradient itself.
 */
export class StepScaler {
  readonly #c: StepScalerComponents
  readonly #run: RunSpecification
  readonly #isNeeded: boolean
  /** Whether sites share their gradient norms. They do not where they do not follow each other's reports. */
  readonly #swapsNorms: boolean
  readonly #recent: number[] = []
  #told = JSON.stringify(ALONE)

  constructor(components: StepScalerComponents, run: RunSpecification) {
    const { pace, isOwnLoop } = components.plan
    this.#c = components
    this.#run = run
    this.#isNeeded = hasSites(pace) && !rulesOf(run).needsGradients
    this.#swapsNorms = pace.mode !== 'free' || isOwnLoop
  }

  /** This site's usual norm, for its report: null if it withholds that, undefined if it has none. */
  get claim(): number | null | undefined {
    if (!this.#isNeeded) return undefined
    if (!this.#swapsNorms || !this.#c.disclosure.allows('training')) return null
    return Number(median(this.#recent).toPrecision(3)) || undefined
  }

  /**
   * Updates the trainer's scaling after a step.
   * @param gradientNorm the step's norm; NaN for a loop that does not clip through its swarm
   */
  onStep(gradientNorm: number): void {
    if (!this.#isNeeded) return
    if (gradientNorm > 0 && this.#recent.push(gradientNorm) > RECENT) this.#recent.shift()
    const { roster, trainer } = this.#c
    const others = roster.sites.filter(site => !site.hostsLaterShard && roster.isPresent(site) && !isLeftOut(site))
    const scaling: StepScaling =
      others.length > (this.#c.plan.pace.servesSites ? 1 : 0)
        ? { norms: this.#norms(), pooledSites: this.#pooledSites(others) }
        : ALONE
    if (JSON.stringify(scaling) !== this.#told) trainer.scaleSteps?.(scaling)
    this.#told = JSON.stringify(scaling)
  }

  #norms(): GradientNorms | undefined {
    const { roster, disclosure, plan } = this.#c
    const own = median(this.#recent)
    if (own === 0) return undefined
    // The norm of a private gradient is that of its noise, which must not outweigh other sites.
    const spike = disclosure.isPrivate ? 0 : SPIKE * own
    const claims = [
      this.claim,
      ...roster.followed().flatMap(site => (isLeftOut(site) ? [] : site.report?.gradientNorm)),
    ]
    if (!this.#swapsNorms || claims.every(claim => claim === null))
      // A user's loop knows its own optimizer.
      return plan.isOwnLoop || this.#run.optimizer.kind !== 'sgd' ? { spike } : normsForSgd({ spike })
    const told = claims.flatMap(claim => claim ?? [])
    const middle = (median(told) + lowerMedian(told)) / 2 || own
    return { common: Math.min(CLAIM_RANGE * own, Math.max(own / CLAIM_RANGE, middle)), spike }
  }

  /**
   * Returns the effective sample size of the sites' weights. A site counts once it has averaged with this one, and not
   * for a mere heartbeat.
   */
  #pooledSites(others: readonly Site[]): number {
    const { plan, roster, reputation } = this.#c
    const { averaging } = this.#run
    if (!('secondMoment' in averaging) || averaging.secondMoment !== 'pooled' || plan.pace.sites !== 'needed') return 1
    const partners = others.filter(site => reputation.isProven(site.peer) && !roster.isApart(site))
    const weights = relativeWeights([plan.weight, ...partners.map(({ report }) => report?.plan.weight)])
    const sumOf = (power: number): number => weights.reduce((sum, weight) => sum + weight ** power, 0)
    return sumOf(1) ** 2 / sumOf(2)
  }
}
