import { discard } from '../../core/debug-log.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Roster } from './roster.ts'
import type { SiteReports } from './site-reports.ts'

/** In a large swarm, a site looks for its neighbours only after so many milliseconds, and not for each member that comes. */
const NEIGHBOURS_MS = 500
const FIRST_REPORTS_MS = 5000

interface FollowingComponents {
  clock: Clock
  roster: Roster
  reports: SiteReports
  /** Whether this site acts on other sites' reports at present. */
  needsReports(): boolean
}

/** Decides whose reports a site receives: those of all other sites, or in a large swarm those of its neighbours. */
export class Following {
  readonly #c: FollowingComponents
  #isDue = false

  constructor(components: FollowingComponents) {
    this.#c = components
  }

  /** Call it whenever the members, or this site's need for reports, may have changed. */
  update(): void {
    if (!this.#c.roster.isLarge) this.#followNow()
    else if (!this.#isDue) void this.#followSoon().catch(discard('following sites'))
  }

  /** Waits a moment for the first reports of the sites that are present. */
  async awaitFirstReports(signal: AbortSignal): Promise<void> {
    const { clock, roster } = this.#c
    const end = clock.now() + FIRST_REPORTS_MS
    while (roster.followed().some(({ report }) => !report?.progress) && clock.now() < end) {
      await roster.changed.wait(Math.ceil(end - clock.now()), signal)
      signal.throwIfAborted()
    }
  }

  async #followSoon(): Promise<void> {
    const { clock, roster, reports } = this.#c
    this.#isDue = true
    await reports.hearBroadcasts()
    await clock.sleep(NEIGHBOURS_MS, undefined, { ref: false })
    this.#isDue = false
    roster.forgetNeighbours()
    this.#followNow()
  }

  #followNow(): void {
    const { roster, reports, needsReports } = this.#c
    if (needsReports()) reports.follow(roster.followed().map(({ peer }) => peer))
  }
}
