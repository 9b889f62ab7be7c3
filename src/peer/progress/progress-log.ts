import type { Telemetry } from '../../core/events/telemetry.ts'
import { HELD_UP, hasMostlyWaited, waitedShare } from '../../core/mesh/hold-up.ts'
import type { Clock } from '../../core/time/clock.ts'
import { TimeLeft } from '../../core/time/time-left.ts'
import { MOST_LISTED } from '../member/site-report.ts'
import type { Roster, Site } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'
import type { Accounts } from './accounts.ts'
import { sitesLeftOut } from './sites-left-out.ts'

/** The milliseconds between two events. */
const EVERY_MS = 2000

interface ProgressLogComponents {
  clock: Clock
  telemetry: Telemetry
  plan: SitePlan
  roster: Roster
  accounts: Pick<Accounts, 'own' | 'holdUp'>
  /** Returns the expected milliseconds that follow the last step. */
  endingMs(): number
}

/** Records how far the run is, when it will end, and who sets its pace. */
export class ProgressLog {
  readonly #left = new TimeLeft()
  readonly #c: ProgressLogComponents
  #last: { at: number; done: number } | undefined

  constructor(components: ProgressLogComponents) {
    this.#c = components
  }

  onWait(site: Site): void {
    this.note({ awaited: site })
  }

  /**
   * Records a `progress` event, unless the last one is recent and `now` is not set. `awaited` is the site that this
   * one is waiting for.
   */
  note({ awaited, now = false }: { awaited?: Site; now?: boolean } = {}): void {
    const { clock, telemetry, plan, roster, accounts } = this.#c
    const at = clock.now()
    const last = this.#last
    const { done, steps } = plan
    if (last && !now && (done < 1 || last.done === 1) && at - last.at < EVERY_MS) return
    const away = awaited && !roster.isPresent(awaited) ? awaited : undefined
    const ms = last && !away ? at - last.at : 0
    this.#left.add(ms, done - (last?.done ?? done))
    const left = this.#left.of(1 - done)
    const { cause, site } = accounts.holdUp ?? {}
    const pacing = cause === 'processor' && waitedShare(accounts.own) >= HELD_UP ? roster.get(site!.id) : undefined
    // A site that has finished keeps no account of its time, and waits for whoever has not.
    const slowest = away ?? (done >= 1 ? awaited : pacing)
    telemetry.record({
      type: 'progress',
      done,
      steps,
      millisecondsLeft: left && Math.round(left + this.#c.endingMs()),
      slowest: slowest && { ...roster.named(slowest.peer), done: slowest.done ?? 0, isAway: away !== undefined },
      mostlyWaits: pacing !== undefined && hasMostlyWaited(accounts.own),
      without: sitesLeftOut(this.#c)
        .slice(0, MOST_LISTED)
        .map(({ peer }) => roster.named(peer)),
    })
    this.#last = { at, done }
  }
}
