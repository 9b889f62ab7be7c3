import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { PeerId } from '../../network/transport.ts'
import type { SavedProgress } from '../../run/checkpoint/saved-progress.ts'
import { isSameCriterion, signOf } from '../../run/records/criterion.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { SiteReport } from '../member/site-report.ts'
import type { SwarmMember } from '../member/swarm-member.ts'
import type { Roster } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'
import { STALE } from './lag.ts'

export interface SiteLoss {
  peer: string
  step: number
  loss: number
  weight: number
}

/** A joint loss counts as better if it is lower by this share. */
const IMPROVEMENT = 0.001

/**
 * Decides on early stopping from the weighted mean of the sites' validation losses. Sites validate at their own times,
 * so it compares means only once each site has a new loss.
 */
export class EarlyStopping {
  readonly #patience: number
  #steps = new Map<string, number>()
  #best = 0
  #since = 0

  /** @param patience the number of comparisons in a row without improvement after which the run stops */
  constructor(patience: number) {
    this.#patience = patience
  }

  /** Takes the latest loss of each site that shares one, and returns whether to stop. */
  update(sites: readonly SiteLoss[]): boolean {
    // Means over different sites cannot be compared.
    const areSame = sites.length === this.#steps.size && sites.every(({ peer }) => this.#steps.has(peer))
    if (sites.length === 0 || (areSame && sites.some(({ peer, step }) => step <= this.#steps.get(peer)!))) return false
    this.#steps = new Map(sites.map(({ peer, step }) => [peer, step]))
    const total = sites.reduce((sum, { weight }) => sum + weight, 0)
    const joint = sites.reduce((sum, { loss, weight }) => sum + (loss * weight) / total, 0)
    if (areSame && joint >= this.#best - IMPROVEMENT * Math.abs(this.#best)) return ++this.#since >= this.#patience
    this.#best = joint
    this.#since = 0
    return false
  }
}

/**
 * The number of steps that a user's loop may make after the run is over, before it is warned that it has not noticed.
 */
const OVERRUN_STEPS = 110

interface EarlyEndComponents {
  self: PeerId
  telemetry: Telemetry
  member: Pick<SwarmMember, 'progress'>
  plan: SitePlan
  roster: Roster
  onEnded: () => void
}

/** Ends a run before its planned end: by early stopping, by the sites' vote or by the organizer's order. */
export class EarlyEnd {
  /** The share of the run at which it ended early. */
  stoppedAt: number | undefined
  /** Whether the organizer ordered that end. */
  isOrdered: boolean | undefined
  readonly #c: EarlyEndComponents
  readonly #run: RunSpecification
  readonly #stopping: EarlyStopping | undefined
  #overrunAt: number | undefined

  constructor(components: EarlyEndComponents, run: RunSpecification, saved: SavedProgress | undefined) {
    this.#c = components
    this.#run = run
    this.stoppedAt = saved?.stoppedAt
    this.isOrdered = saved?.isOrdered
    if (run.evaluation.patience) this.#stopping = new EarlyStopping(run.evaluation.patience)
  }

  get watchesLosses(): boolean {
    return this.#stopping !== undefined
  }

  /** Ends the site's training at once. A user's own loop finds out by its progress, which becomes 1. */
  endNow(): void {
    const { plan, member } = this.#c
    plan.endNow()
    if (plan.isOwnLoop) this.#overrunAt ??= member.progress.step + OVERRUN_STEPS
    this.#c.onEnded()
  }

  /** Ends the run at the current point, unless it is over. */
  stop(cause: 'vote' | 'order'): void {
    const { done } = this.#c.plan
    if (done >= 1) return
    this.stoppedAt = done
    if (cause === 'order') this.isOrdered = true
    this.endNow()
  }

  /**
   * Applies early stopping, given this site's latest validation. The first site that decides to stop ends the run for
   * all. A site that is far behind it catches up instead, and so ends too.
   */
  consider(own: Pick<SiteReport, 'validation' | 'criterion'>): void {
    const { plan, roster } = this.#c
    if (!this.#stopping || plan.done >= 1) return
    const reports = [this, ...roster.followed().map(({ report }) => report)]
    const [stoppedAt] = reports.flatMap(report => (report?.isOrdered ? [] : (report?.stoppedAt ?? [])))
    if (plan.pace.mode !== 'free' && (stoppedAt ?? 0) > plan.done + 2 * STALE.share + 2 / plan.stepsPerRun) return
    if (stoppedAt === undefined && !this.#stopping.update(this.#losses(own))) return
    this.stoppedAt = stoppedAt ?? plan.done
    this.endNow()
  }

  onStep(step: number): void {
    if (step === this.#overrunAt)
      warn(
        this.#c.telemetry,
        'plan-exceeded',
        'The run is over, but this loop trains on, so the model may forget the other sites. End the loop when swarm.progress reaches 1',
      )
  }

  /** Returns the latest values of this site, and of the present sites that share the same measure. Lower is better. */
  #losses(own: Pick<SiteReport, 'validation' | 'criterion'>): SiteLoss[] {
    const { self, plan, roster } = this.#c
    const byExamples = this.#run.sites?.weights === 'examples'
    const sites = [{ peer: self, report: { ...own, plan } }, ...roster.followed()].flatMap(({ peer, report }) =>
      report?.validation ? { ...report.validation, peer, report, criterion: report.criterion ?? undefined } : [],
    )
    return sites
      .filter(({ criterion }) => isSameCriterion(criterion, sites[0]!.criterion))
      .map(({ peer, step, loss, report, criterion }) => {
        return { peer, step, loss: signOf(criterion) * loss, weight: (byExamples && report.plan.examples) || 1 }
      })
  }
}
