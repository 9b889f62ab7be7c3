import prettyMilliseconds from 'pretty-ms'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import { isLeftOut } from '../member/vitals.ts'
import type { Roster, Site } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'
import type { CurrentWait } from './current-wait.ts'

/** How far a site may be ahead of another: a share of the run that shrinks towards its end, and at most some steps. */
const LEAD = { first: 0.02, last: 0.005, steps: 32 }

/**
 * Reports take time, so with a lead of less than some steps equal sites wait for each other. A short run allows only as many as
 * `LEAD.first`, or one if that is at most this share: a site that ends further ahead is missing from the model.
 */
const LEAST_LEAD = { steps: 3, share: 0.05 }

/** Over a whole run, a site waits for another at most this many times its patience, plus this many times its own computing. */
const IN_ALL = { patiences: 3, computing: 100 }

/** The progress after which the wait for a site starts anew. With less, a member could hold this site for ever. */
const PROGRESS = { share: 0.005, steps: 8 }

/** How far an excused site may still lag when it is waited for again. */
const NEAR = { share: 0.1, steps: 128 }

/** The milliseconds for which a site that is adopting another model is not worth a warning. */
const COMING_MS = 30_000

/**
 * A wait ends after this long if another site has begun an all-reduce step, well before that step would exclude this
 * site.
 */
export const NEEDED_MS = 12_000

const TICK_MS = 500

/** A tick that takes so long means that this machine slept, and was not merely busy. */
const SLEPT_MS = 10_000

/** The milliseconds, over a whole run, for which a site may plead that it is itself waiting. Nobody can verify that. */
const MOST_PLEADED_MS = 1_800_000

/** The milliseconds after the organizer's order to stop in which a site that is away can still join the ending. */
const LAST_CALL_MS = 30_000

interface PacerComponents {
  clock: Clock
  telemetry: Telemetry
  plan: SitePlan
  roster: Roster
  self: string
  waiting: Pick<CurrentWait, 'set'>
  /** Whether that site has begun a step which needs this one. @default never */
  isAwaitedBy?(site: Site): boolean
  /** Called while this site waits, with the milliseconds since the last call and since the wait began. */
  onWait(slowest: Site, ms: number, waitedMs: number): void
}

interface PacerInit {
  /** The longest wait for a site that is away, and for one that is present. */
  patienceMs: { away: number; present: number }
  /**
   * Whether the averaging algorithm has barriers. They hold present sites in step, and a second rule could deadlock
   * with them.
   */
  isSynchronous: boolean
  /**
   * Whether a present site takes part in the averaging rounds. A broken connection ends that before the site counts as
   * absent. @default it does
   */
  isInAveragingRounds?(site: Site): boolean
}

/**
 * Makes a site wait for the sites that are behind it or away, because a site that trains on alone erases what the
 * others taught the model. Each wait is bounded: a site that takes too long is *excused*, and the run goes on without
 * it until it is near again.
 */
export class Pacer {
  /** The longest wait for a site that is away. */
  readonly awayMs: number
  readonly #c: PacerComponents
  readonly #init: PacerInit
  readonly #excusedAt = new WeakMap<Site, number>()
  readonly #announced = new WeakSet<Site>()
  readonly #pleadedMs = new WeakMap<Site, number>()
  /** For each site: the milliseconds of the present wait that are its fault. */
  readonly #blamed = new Map<Site, number>()
  #lastCall = Infinity
  /** When this machine last woke from sleep during a wait. An absent site may have returned unheard until then. */
  #wokeAt = -Infinity

  constructor(components: PacerComponents, init: PacerInit) {
    this.#c = components
    this.#init = init
    this.awayMs = init.patienceMs.away
  }

  /** Waits until this site may make another step. @returns the last step that it may make */
  async permit(step: number, signal: AbortSignal): Promise<number> {
    const behind = (): Site[] =>
      this.#c.plan.cut.aborted ? [] : this.#pacing().filter(site => this.#limitBy(site) <= step)
    this.#readmit()
    await this.#await(behind, signal)
    return Math.max(step + 1, Math.min(...this.#pacing().map(site => this.#limitBy(site))))
  }

  /** Waits for the other sites as long as they make progress. Call it after the last step. */
  async awaitEnd(signal: AbortSignal): Promise<void> {
    const { roster } = this.#c
    const isAwaited = (site: Site): boolean => this.#isAwaitedAtEnd(site)
    this.#readmit()
    const progress = (): number =>
      Math.min(
        1,
        ...roster
          .followed()
          .filter(isAwaited)
          .map(({ done = 1 }) => done),
      )
    await this.#await(() => roster.watched().filter(isAwaited), signal, progress)
  }

  /** Prepares for an ordered end: waits for all present sites again, however slow, and only briefly for absent ones. */
  hurry(): void {
    const { roster, clock } = this.#c
    this.#lastCall = clock.now() + LAST_CALL_MS
    for (const site of roster.watched())
      if (roster.isPresent(site)) Object.assign(site, { isExcused: false, heldMs: 0 })
  }

  /** Returns the sites that are away, and may still come back in time. */
  expected(): Site[] {
    const { roster } = this.#c
    return roster.watched().filter(site => !roster.isPresent(site) && this.#isAwaitedAtEnd(site))
  }

  /** Whether a wait must end, because another site's all-reduce step needs this one. */
  isNeeded(waitedMs: number): boolean {
    const { roster, plan, isAwaitedBy } = this.#c
    const hasBegunNext = (site: Site): boolean => isAwaitedBy?.(site) === true && !roster.isApart(site)
    return plan.done < 1 && waitedMs > NEEDED_MS && roster.followed().some(hasBegunNext)
  }

  #isAwaitedAtEnd(site: Site): boolean {
    const { roster, clock } = this.#c
    if (site.isExcused || site.report?.result) return false
    if (roster.isPresent(site)) return site.hasParticipated && !site.hasFinished
    if (site.hasFinished && (site.status?.state ?? 'leaving') === 'leaving') return false
    if (clock.now() > this.#lastCall && site.status?.state !== 'joining') return false
    return site.done !== undefined && clock.now() - site.seenAt < this.awayMs
  }

  /**
   * Waits for excused sites again once they have moved and are near. A slow site cannot catch up all the way by itself.
   */
  #readmit(): void {
    const { roster, plan } = this.#c
    for (const site of roster.watched().filter(each => each.isExcused && roster.isPresent(each))) {
      const { done = 0 } = site
      const hasMoved = done >= (this.#excusedAt.get(site) ?? 0) + this.#progress
      const near = Math.min(NEAR.share, NEAR.steps / plan.stepsPerRun)
      if ((hasMoved || done < this.#excusedAt.get(site)!) && done > plan.done - near && !this.#hasHeldTooLong(site))
        site.isExcused = false
    }
  }

  get #progress(): number {
    return Math.min(PROGRESS.share, PROGRESS.steps / this.#c.plan.stepsPerRun || 1)
  }

  #hasHeldTooLong({ heldMs }: Site): boolean {
    return heldMs > IN_ALL.patiences * this.#init.patienceMs.present + IN_ALL.computing * this.#c.plan.computeMs
  }

  /** Returns the sites that may hold this one back. Under barriers, only those outside the averaging rounds do. */
  #pacing(): Site[] {
    const { roster } = this.#c
    const away = roster
      .watched()
      .filter(site => !roster.isPresent(site) || this.#init.isInAveragingRounds?.(site) === false)
    return [...(this.#init.isSynchronous ? [] : roster.followed()), ...away].filter(
      site => site.done !== undefined && !site.hasFinished && !site.isExcused,
    )
  }

  /**
   * Returns the last step that this site may make, given another's progress. It is always beyond that site's own
   * position, so the site that is furthest behind can always step.
   */
  #limitBy({ done = 0, report }: Site): number {
    const { plan } = this.#c
    const coarsest = Math.min(plan.stepsPerRun, report?.plan.steps ?? Infinity)
    const lead = Math.min(LEAD.first + done * (LEAD.last - LEAD.first), LEAD.steps / coarsest)
    const step = 1 / Math.max(plan.stepsPerRun, report?.plan.steps ?? 0)
    const least = Math.min(LEAST_LEAD.steps * step, Math.max(LEAD.first, step), LEAST_LEAD.share)
    return plan.stepAt(done + Math.max(lead, least)) + 1
  }

  /**
   * Waits until no site is left to wait for.
   * @param progress returns the progress of the awaited sites. It is given once this site has finished.
   */
  async #await(awaited: () => Site[], signal: AbortSignal, progress?: () => number): Promise<void> {
    const { clock, roster, onWait, waiting } = this.#c
    let reached = progress?.() ?? 0
    let waitedMs = 0
    const blamed = this.#blamed
    while (!signal.aborted) {
      const sites = awaited().filter(site => this.#goesOnWaiting(site, blamed.get(site) ?? 0))
      if (sites.length === 0) break
      if (!progress && this.isNeeded(waitedMs)) return waiting.set(undefined) // the wait goes on after that step
      const away = sites.filter(site => !roster.isPresent(site))
      waiting.set({
        reason: away[0] ? 'away' : 'behind',
        sites: (away[0] ? away : sites).map(({ peer }) => roster.named(peer)),
        waitedMs,
        limitMs: away[0] && this.#awayLimit(),
      })
      const began = clock.now()
      const limits = sites.map(site => this.#limitBy(site))
      await roster.changed.wait(TICK_MS, signal)
      // A tick counts as at most two, because any longer one means that this machine slept.
      const ms = Math.min(2 * TICK_MS, clock.now() - began)
      if (clock.now() - began > SLEPT_MS) this.#wokeAt = clock.now()
      waitedMs += ms
      for (const site of sites.filter(each => !this.#pleads(each, ms))) {
        site.heldMs += ms
        blamed.set(site, (blamed.get(site) ?? 0) + ms)
      }
      // A site that is far behind needs many steps to end this wait, and is no slower for that.
      for (const [i, site] of sites.entries()) if (!progress && this.#limitBy(site) > limits[i]!) blamed.delete(site)
      onWait(
        sites.reduce((a, b) => ((b.done ?? 0) < (a.done ?? 0) ? b : a)),
        ms,
        waitedMs,
      )
      if (!progress || progress() < reached + this.#progress) continue
      ;[reached, waitedMs] = [progress(), 0]
      blamed.clear()
    }
    blamed.clear()
    waiting.set(undefined)
  }

  #absentMs({ awaySince = Infinity }: Site): number {
    return Math.max(0, this.#c.clock.now() - Math.max(awaySince, this.#wokeAt))
  }

  #awayLimit(): number {
    return Math.min(this.awayMs, this.#lastCall < Infinity ? LAST_CALL_MS : Infinity)
  }

  /**
   * Whether a site is waiting for a third one or for its exchanges, and so is not to blame. Those may be queued behind
   * another site's slow link. The `ms` count towards `MOST_PLEADED_MS`.
   */
  #pleads(site: Site, ms: number): boolean {
    const { roster, self } = this.#c
    const { wait, progress } = (roster.isPresent(site) && site.report) || {}
    if (!(progress?.waitsForNetwork || wait?.sites.every(({ peer }) => peer !== self))) return false
    this.#pleadedMs.set(site, (this.#pleadedMs.get(site) ?? 0) + ms)
    return this.#pleadedMs.get(site)! < MOST_PLEADED_MS
  }

  /** Whether most other sites have given this one up. Waiting for it then would only make them wait too. */
  #isGivenUp({ peer, status }: Site, waitedMs: number): boolean {
    const { roster } = this.#c
    // After a partition, the other side has given up even the sites that are now taking its model along with this one.
    if (status?.state === 'joining' && waitedMs < COMING_MS) return false
    const others = roster.followed().filter(site => !roster.isApart(site))
    // A signed departure ends the wait once it is verified. Until then, the site that left must not be blamed as late.
    const dropping = others.filter(
      ({ report }) => report?.dropped?.includes(peer) && !report.departures?.some(each => each.peer === peer),
    ).length
    return 2 * dropping > others.length || (dropping > 0 && this.isNeeded(waitedMs))
  }

  /** Whether to go on waiting for a site. It warns when the site is away, and excuses it when the time is up. */
  #goesOnWaiting(site: Site, waitedMs: number): boolean {
    const { roster, telemetry } = this.#c
    const isPresent = roster.isPresent(site)
    if (!isPresent && isLeftOut(site)) site.isExcused = true
    if (site.isExcused) return false
    const patience = this.#init.patienceMs[isPresent ? 'present' : 'away']
    const isComing = site.status?.state === 'joining' && waitedMs < COMING_MS
    // Absent sites stop this one at different steps, so the time counts from when each went away. If each began a new
    // wait, one side of a partition would wait again and again.
    const countedMs = isComing ? waitedMs : Math.max(waitedMs, this.#absentMs(site))
    const isOver =
      countedMs >= patience || this.#hasHeldTooLong(site) || (!isPresent && this.#isGivenUp(site, waitedMs))
    if (isPresent && !isOver) this.#announced.delete(site)
    if (!isOver && (isPresent || isComing || this.#announced.has(site))) return true
    const who = `${roster.named(site.peer).name} (${Math.floor(100 * (site.done ?? 0))}%)`
    if (isOver) {
      site.isExcused = true
      this.#excusedAt.set(site, site.done ?? 0)
      // Averaging rounds wait under --time too, and a private run would lose its default, all-reduce.
      const advice = this.#init.isSynchronous ? '' : '; a run with --time waits for nobody'
      const why = isPresent
        ? `is too slow to wait for${advice}`
        : `did not ${site.status?.state === 'joining' ? 'finish rejoining' : 'come back'} in time; --linger sets that time`
      warn(telemetry, 'site-dropped', `The run goes on without ${who}, which ${why}`)
      return false
    }
    this.#announced.add(site)
    warn(
      telemetry,
      'site-away',
      `Waiting up to ${prettyMilliseconds(this.#awayLimit())} for ${who}, which is away; --linger sets that time, and \`murmur remove\` ends the wait`,
    )
    return true
  }
}
