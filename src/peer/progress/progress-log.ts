import type { Telemetry } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import { TimeLeft } from '../../core/time/time-left.ts'
import { MOST_LISTED } from '../member/site-report.ts'
import type { Roster, Site } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'

/** The milliseconds between two events, and over which waiting is averaged. */
const MS = { every: 2000, memory: 30_000 }

/**
 * The shares of the time spent waiting at which another site is said to set the pace (`paced`), and at which a deadline
 * would be better (`mostly`). Each state begins above the first share, and ends below the second.
 */
const WAITING = { paced: [0.3, 0.15], mostly: [0.6, 0.4] } as const

interface ProgressLogComponents {
  clock: Clock
  telemetry: Telemetry
  plan: SitePlan
  roster: Roster
  /** Returns the expected milliseconds that follow the last step. */
  endingMs(): number
}

/** Records how far the run is, when it will end, and who sets its pace. */
export class ProgressLog {
  readonly #left = new TimeLeft()
  readonly #c: ProgressLogComponents
  /** For each site: a decaying sum of the milliseconds spent waiting for it. */
  readonly #waits = new Map<Site, number>()
  #recentMs = 0
  #last: { at: number; done: number; isPaced: boolean; mostlyWaits: boolean } | undefined

  constructor(components: ProgressLogComponents) {
    this.#c = components
  }

  onWait(site: Site, ms: number): void {
    const isPresent = this.#c.roster.isPresent(site)
    if (isPresent) this.#waits.set(site, (this.#waits.get(site) ?? 0) + ms)
    this.note({ away: isPresent ? undefined : site })
  }

  /**
   * Records a `progress` event, unless the last one is recent and `now` is not set. `away` is an absent site that is
   * awaited.
   */
  note({ away, now = false }: { away?: Site | undefined; now?: boolean } = {}): void {
    const { clock, telemetry, plan, roster } = this.#c
    const at = clock.now()
    const last = this.#last
    const { done, steps } = plan
    if (last && !now && (done < 1 || last.done === 1) && at - last.at < MS.every) return
    const ms = last && !away ? at - last.at : 0
    const recentMs = this.#recentMs + ms
    this.#left.add(ms, done - (last?.done ?? done))
    const left = this.#left.of(1 - done)
    const waits = [...this.#waits].filter(([site]) => !site.isExcused).sort(([, a], [, b]) => b - a)
    const waiting = waits.reduce((sum, [, waited]) => sum + waited, 0) / Math.max(MS.every, recentMs)
    const isPaced = waiting > WAITING.paced[last?.isPaced ? 1 : 0]
    const mostlyWaits = waiting > WAITING.mostly[last?.mostlyWaits ? 1 : 0]
    const slowest = away ?? (isPaced ? waits[0]?.[0] : undefined)
    const isOut = (site: Site): boolean =>
      !site.gone &&
      (site.isExcused ||
        (plan.pace.mode === 'deadline' && site.hasParticipated && !site.hasFinished && !roster.isPresent(site)))
    telemetry.record({
      type: 'progress',
      done,
      steps,
      millisecondsLeft: left && Math.round(left + this.#c.endingMs()),
      slowest: slowest && { ...roster.named(slowest.peer), done: slowest.done ?? 0, isAway: away !== undefined },
      mostlyWaits,
      without:
        plan.pace.sites === 'needed'
          ? roster.withData
              .filter(isOut)
              .slice(0, MOST_LISTED)
              .map(({ peer }) => roster.named(peer))
          : [],
    })
    const decay = Math.exp(-ms / MS.memory)
    this.#waits.clear()
    for (const [site, waited] of waits) this.#waits.set(site, decay * waited)
    this.#recentMs = decay * recentMs
    this.#last = { at, done, isPaced, mostlyWaits }
  }
}
