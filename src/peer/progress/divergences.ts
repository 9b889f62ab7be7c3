import { warn } from '../../core/events/telemetry.ts'
import { Quota } from '../../network/quota.ts'
import type { PeerId } from '../../network/transport.ts'
import type { Pace } from '../../run/specification/sites.ts'
import type { SiteReport } from '../member/site-report.ts'
import type { SwarmMember, SwarmMemberComponents } from '../member/swarm-member.ts'
import type { Roster } from '../sites/roster.ts'
import type { SiteReports } from '../sites/site-reports.ts'

type Divergence = NonNullable<SiteReport['diverged']>

interface DivergencesComponents extends Pick<SwarmMemberComponents, 'clock' | 'telemetry'> {
  member: Pick<SwarmMember, 'established'>
  roster: Roster
  reports: SiteReports
  pace: Pace
}

/** Tells the other sites when this one has met NaN, and warns when one of them has. */
export class Divergences {
  /** This site's latest divergence, for its reports. */
  own: Divergence | undefined
  readonly #c: DivergencesComponents
  /** Limits the warnings about each site, which must not be able to fill this one's log. */
  readonly #warnings: Quota

  constructor(components: DivergencesComponents) {
    this.#c = components
    this.#warnings = new Quota(components.clock, { most: 5, ms: 600_000 })
  }

  /**
   * Tells the other sites of this one's divergence. A site that does not recover is about to leave, so it waits until
   * they have heard.
   */
  async tell(diverged: Divergence, signal: AbortSignal): Promise<void> {
    const { member, roster, reports, pace } = this.#c
    this.own = diverged
    if (diverged.recovers) this.#warn('This site', diverged)
    if (roster.isLarge) return await reports.broadcast()
    const told = pace.sites === 'replaceable' ? [] : member.established()
    const telling = Promise.all(told.map(peer => reports.exchangeReports(peer, signal)))
    if (!diverged.recovers) await telling
  }

  /**
   * Warns of another site's divergence. Call it before the roster stores the report, because only a new one is worth a
   * warning.
   */
  onReport(peer: PeerId, { diverged }: SiteReport): void {
    const { roster } = this.#c
    const known = roster.get(peer)
    if (diverged && known && known.report?.diverged?.step !== diverged.step && this.#warnings.admits(peer))
      this.#warn(roster.named(peer).name, diverged)
  }

  #warn(name: string, { step, recovers }: Divergence): void {
    const message = `${name} met NaN or infinity near its step ${step}, and ${recovers ? 'goes on from the common model' : 'has stopped'}. Check its data, learning rate and precision`
    warn(this.#c.telemetry, 'site-diverged', message)
  }
}
