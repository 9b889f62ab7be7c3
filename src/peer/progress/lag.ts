import type { RunSpecification } from '../../run/specification/schema.ts'
import type { CommonModel } from '../member/common-model.ts'
import { rulesOf } from '../member/rules.ts'
import type { SwarmMember } from '../member/swarm-member.ts'
import { isLeftOut } from '../member/vitals.ts'
import type { Roster } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'
import type { ModelVersionTracker } from '../sites/versions/model-version-tracker.ts'

/** A model is stale if it trails by this share of the run or by these steps, whichever is less, plus two steps. */
export const STALE = { share: 0.05, steps: 64 }

/** The mean weight of a site's exchanges below which it trains as good as alone. */
const OUTCAST = 0.1

/** Why a site replaces its model: its steps lag, most partners refuse it, or another model prevails. */
export type LagCause = 'slow' | 'outcast' | 'behind'

interface LagComponents {
  common: CommonModel
  member: SwarmMember
  plan: SitePlan
  roster: Roster
  history: ModelVersionTracker
}

/** Decides how far a site's model may trail the others', and whether averaging can still close the gap. */
export class Lag {
  readonly #c: LagComponents
  readonly #run: RunSpecification
  #rejoinedAt = -Infinity

  constructor(components: LagComponents, run: RunSpecification) {
    this.#c = components
    this.#run = run
  }

  /** The share of the run by which another model may be ahead or behind, and still be averaged with this one. */
  get tolerance(): number {
    const { plan, roster, common } = this.#c
    const { heartbeat, time } = this.#run
    const steps = Math.min(plan.stepsPerRun, ...roster.followed().map(({ report }) => report?.plan.steps ?? Infinity))
    // Between averaging rounds a fast site gets up to a period ahead, and under a deadline news takes its time.
    const period = common.hasAveragingRounds && !common.sharesSteps ? rulesOf(this.#run).period : 0
    const unheard = plan.pace.mode === 'deadline' ? (1000 * heartbeat.timeout) / plan.stepMs : 0
    const share = Math.max(STALE.steps * roster.hops, unheard) / steps || heartbeat.timeout / (time ?? 1)
    return Math.min(1, Math.min(STALE.share, share) + (2 + period) / steps)
  }

  /** Called when the site's model has been replaced. */
  onRejoined(): void {
    this.#rejoinedAt = this.#c.plan.done
  }

  /** Returns why this site cannot follow the others by averaging; undefined if it can. */
  cause(): 'slow' | 'outcast' | undefined {
    const { plan, roster, history, member } = this.#c
    if (this.#c.common.hasAveragingRounds || member.isLeftOut) return undefined
    if (this.#isOutcast()) return 'outcast'
    const { tolerance } = this
    const isSlow = roster.front() - history.done > tolerance && Math.abs(plan.done - this.#rejoinedAt) > tolerance / 2
    return isSlow ? 'slow' : undefined
  }

  /**
   * Whether most other sites refuse this one's updates. Such a site only drifts further, so it starts again from their
   * model. It takes most, because one partner alone may be the one at fault, and an attacker that has pulled this site
   * away never refuses it.
   */
  #isOutcast(): boolean {
    const others = this.#c.roster.followed().filter(site => !isLeftOut(site))
    const { refused, acceptance } = this.#c.member.averaging
    const { rejoinsOutcasts, dampsStale } = rulesOf(this.#run)
    return (
      rejoinsOutcasts &&
      others.length >= 2 &&
      this.#c.plan.done - this.#rejoinedAt > this.tolerance &&
      ((acceptance < OUTCAST && !dampsStale) ||
        2 * others.filter(({ peer }) => refused.has(peer)).length > others.length)
    )
  }
}
