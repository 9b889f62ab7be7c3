import type { Status } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'
import type { Departure, SiteReport } from '../member/site-report.ts'
import type { Site } from '../sites/roster.ts'
import type { OwnProgress } from './own-progress.ts'
import type { OwnReport } from './own-report.ts'
import type { Trackers } from './trackers.ts'

export interface OthersComponents
  extends Pick<
    Trackers,
    | 'roster'
    | 'following'
    | 'models'
    | 'member'
    | 'majority'
    | 'divergences'
    | 'history'
    | 'comparison'
    | 'weights'
    | 'deliveries'
    | 'accounts'
    | 'policy'
    | 'plan'
    | 'pace'
    | 'agreement'
    | 'earlyEnd'
  > {
  ownReport: Pick<OwnReport, 'publish'>
  ownProgress: Pick<OwnProgress, 'considerStopping'>
  /** Called with what another site says about sites that have left, unchecked. */
  onDepartures(sender: PeerId, departures: readonly Departure[]): void
}

/** Hands the heartbeats and reports of other sites to the objects that act on them. */
export class OthersProgress {
  readonly #c: OthersComponents

  constructor(components: OthersComponents) {
    this.#c = components
  }

  onStatus(peer: PeerId, status: Status): void {
    const { roster, following, models, member, accounts } = this.#c
    const { startedAt } = roster.get(peer)?.status ?? status
    if (roster.onStatus(peer, status)) following.update()
    models.onStatus(peer, status, startedAt !== status.startedAt)
    if (member.life.hasModel) this.#updateMajority(peer)
    accounts.renew()
  }

  #updateMajority(heard: PeerId): void {
    const { roster, models, majority } = this.#c
    if (!roster.isLarge || models.hasAsked(heard)) majority?.update()
  }

  onReport(peer: PeerId, report: SiteReport): void {
    const {
      roster,
      divergences,
      member,
      models,
      history,
      comparison,
      weights,
      deliveries,
      onDepartures,
      ownProgress,
      policy,
    } = this.#c
    const isNewPlan = roster.get(peer)?.report?.plan.examples !== report.plan.examples
    const known = roster.get(peer)
    divergences.onReport(peer, report)
    roster.onReport(peer, report)
    member.hosting.versions?.onClaims(peer, report.parts)
    if (isNewPlan) this.#fitPlan()
    this.#c.agreement.update()
    models.onReport(peer, report)
    // A site that has yet to follow a rollback is not ahead: this one would repeat all those steps on its own data alone.
    if (known?.done && (models.get(peer)?.version.rollbacks ?? Infinity) < history.rollbacks)
      known.done = Math.min(known.done, history.rolledBackTo)
    if (roster.isLarge && member.life.hasFinished) this.#followLevelSites(peer)
    comparison.onReport(peer)
    weights.checkPlans()
    deliveries.onReport(peer)
    if (report.departures) onDepartures(peer, report.departures)
    ownProgress.considerStopping()
    if (member.life.isUnderWay && member.life.hasModel) policy.onReport?.()
  }

  /**
   * A finished site makes no steps, but its model follows the level sites that average with it. A large swarm's sites
   * meet one by one, and each later one would find it left behind. A neighbour that has made all its steps may have given
   * them up for a model that is not as far, so only its claim says where it is.
   */
  #followLevelSites(heard: PeerId): void {
    const { roster, models, history, earlyEnd } = this.#c
    const isAtItsModel = ({ report, done = 0 }: Site): boolean => done < 1 || report?.isOrdered === true
    // A site that was ordered to stop ends with the others. Taking a faster one's lead would only shrink the absences.
    const met = earlyEnd.isOrdered ? undefined : models.get(heard)
    history.done = Math.max(history.done, roster.front(isAtItsModel), (met?.isNear && met.version.done) || 0)
  }

  /** Lengthens a run of `epochs` for the sizes that the other sites have reported. */
  #fitPlan(): void {
    const { plan, roster, pace, member, history, ownReport } = this.#c
    // Once a site has finished, a longer run would leave it behind.
    const isFixed = pace.mode === 'free' && !pace.servesSites
    if (isFixed || member.life.hasFinished || roster.sites.some(({ hasFinished }) => hasFinished)) return
    const { steps = 1 } = plan
    plan.fit(roster.withData.flatMap(site => site.report?.plan.examples ?? []))
    history.done *= steps / (plan.steps ?? 1)
    ownReport.publish()
  }
}
