import prettyMilliseconds from 'pretty-ms'
import type { Clock } from '../../core/clock.ts'
import { type Telemetry, warn } from '../../core/telemetry.ts'
import { isLeftOut } from '../comparison/vitals.ts'
import type { Roster, Site } from './roster.ts'
import type { SitePlan } from './site-plan.ts'

/** How far a site may be ahead of another: a share of the run that shrinks towards its end, and at most some steps. */
const LEAD = { first: 0.02, last: 0.005, steps: 32 }

/** Over a whole run, a site waits for another at most this many times its patience, plus this many times its own computing. */
const IN_ALL = { patiences: 3, computing: 100 }

/** Progress for which a site waits anew. Less would let a member hold it for ever. */
const PROGRESS = 0.005

/** Share of the run by which a site may lag when it counts again. */
const NEAR = 0.1

const TICK_MS = 500

interface PacerComponents {
  clock: Clock
  telemetry: Telemetry
  plan: SitePlan
  roster: Roster
  /** Called while this site waits, with the milliseconds since the last call and since the wait began. */
  onWait(slowest: Site, ms: number, waitedMs: number): void
}

interface PacerInit {
  /** Longest wait for a site that is away, and for one that is present. */
  patienceMs: { away: number; present: number }
  /** Whether the averaging algorithm has barriers. They keep present sites in step, and a second rule could deadlock with them. */
  isSynchronous: boolean
}

/** Whoever trains alone erases what the others taught. So a site waits for those behind it, for a bounded time. */
export class Pacer {
  readonly #c: PacerComponents
  readonly #init: PacerInit
  readonly #excusedAt = new WeakMap<Site, number>()
  readonly #announced = new WeakSet<Site>()

  constructor(components: PacerComponents, init: PacerInit) {
    this.#c = components
    this.#init = init
  }

  /** Waits until this site may make another step. @returns the last step that it may make */
  async permit(step: number, signal: AbortSignal): Promise<number> {
    const behind = (): Site[] => this.#pacing().filter(site => this.#limitBy(site) <= step)
    this.#readmit()
    await this.#await(behind, () => 0, signal)
    return Math.max(step + 1, Math.min(...this.#pacing().map(site => this.#limitBy(site))))
  }

  /** After the last step: waits for the others as long as they make progress. */
  async awaitEnd(signal: AbortSignal): Promise<void> {
    const { roster, clock } = this.#c
    const isAwaited = (site: Site): boolean => {
      if (site.isExcused || site.report?.result) return false
      if (roster.isPresent(site)) return site.counts && !site.hasFinished
      if (site.hasFinished && (site.status?.state ?? 'leaving') === 'leaving') return false
      return site.done !== undefined && clock.now() - site.seenAt < this.#init.patienceMs.away
    }
    this.#readmit()
    const progress = (): number =>
      Math.min(
        1,
        ...roster
          .followed()
          .filter(isAwaited)
          .map(({ done = 1 }) => done),
      )
    await this.#await(() => roster.sites.filter(isAwaited), progress, signal)
  }

  /** A slow site cannot catch up by itself, so it counts again once it has moved and is near. */
  #readmit(): void {
    const { roster, plan } = this.#c
    for (const site of roster.sites.filter(each => each.isExcused && roster.isPresent(each))) {
      const { done = 0 } = site
      const hasMoved = done >= (this.#excusedAt.get(site) ?? 0) + PROGRESS
      if (hasMoved && done > plan.done - NEAR && !this.#hasHeldTooLong(site)) site.isExcused = false
    }
  }

  #hasHeldTooLong({ heldMs }: Site): boolean {
    return heldMs > IN_ALL.patiences * this.#init.patienceMs.present + IN_ALL.computing * this.#c.plan.computeMs
  }

  #pacing(): Site[] {
    const { roster } = this.#c
    const away = roster.sites.filter(site => !roster.isPresent(site))
    return [...(this.#init.isSynchronous ? [] : roster.followed()), ...away].filter(
      site => site.done !== undefined && !site.hasFinished && !site.isExcused,
    )
  }

  /** Always beyond the site's own position, so the last site can always step. */
  #limitBy({ done = 0, report }: Site): number {
    const { plan } = this.#c
    const coarsest = Math.min(plan.stepsPerRun, report?.plan.steps ?? Infinity)
    const lead = Math.min(LEAD.first + done * (LEAD.last - LEAD.first), LEAD.steps / coarsest)
    return plan.stepAt(done + lead) + 1
  }

  async #await(awaited: () => Site[], progress: () => number, signal: AbortSignal): Promise<void> {
    const { clock, roster, onWait } = this.#c
    let [reached, waitedMs] = [progress(), 0]
    while (!signal.aborted) {
      const sites = awaited().filter(site => this.#keepsWaiting(site, waitedMs))
      if (sites.length === 0) return
      const began = clock.now()
      await roster.news.next(TICK_MS, signal)
      const ms = Math.min(2 * TICK_MS, clock.now() - began) // any more, and it was this machine that slept
      waitedMs += ms
      for (const site of sites) site.heldMs += ms
      onWait(
        sites.reduce((a, b) => ((b.done ?? 0) < (a.done ?? 0) ? b : a)),
        ms,
        waitedMs,
      )
      if (progress() >= reached + PROGRESS) [reached, waitedMs] = [progress(), 0]
    }
  }

  #keepsWaiting(site: Site, waitedMs: number): boolean {
    const { roster, telemetry } = this.#c
    const isPresent = roster.isPresent(site)
    if (!isPresent && isLeftOut(site)) site.isExcused = true
    if (site.isExcused) return false
    const patience = this.#init.patienceMs[isPresent ? 'present' : 'away']
    const isOver = waitedMs >= patience || this.#hasHeldTooLong(site)
    if (isPresent && !isOver) this.#announced.delete(site)
    if (!isOver && (isPresent || this.#announced.has(site))) return true
    const who = `${roster.named(site.peer).name} (${Math.floor(100 * (site.done ?? 0))}%)`
    if (isOver) {
      site.isExcused = true
      this.#excusedAt.set(site, site.done ?? 0)
      const why = isPresent
        ? 'is too slow to wait for; a run with --time waits for nobody'
        : 'did not come back in time; --linger sets that time'
      warn(telemetry, 'site-dropped', `The run goes on without ${who}, which ${why}`)
      return false
    }
    this.#announced.add(site)
    warn(
      telemetry,
      'site-away',
      `Waiting up to ${prettyMilliseconds(patience)} for ${who}, which is away; --linger sets that time`,
    )
    return true
  }
}
