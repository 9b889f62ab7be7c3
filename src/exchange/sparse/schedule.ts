import type { Delivery } from '../../core/delivery.ts'
import { median } from '../../core/median.ts'
import type { ProcessorTime } from '../../core/processor-time.ts'
import type { Feeds } from './feeds.ts'
import type { Part } from './parts.ts'
import type { SharedSum, SparseComponents } from './shared-sum.ts'
import { bytesFor, DENSITY, densityFor } from './update.ts'

/** The longest automatic period. A period is the number of local steps in which a site publishes every part once. */
export const USUAL_PERIOD = 10

/**
 * The work that a site does even if its processor is busy: this many entries in an update and, in a short run, this
 * many values and messages in a step.
 */
const BASIC = { entries: 2 ** 19, values: 2 ** 22, messages: 8 }

/**
 * The limits on work beyond `BASIC`: a share of the process's processor time, a share of one thread, and a number of
 * messages a second.
 */
const EXTRA = { process: 0.2, thread: 0.5, messages: 50 }

/**
 * The effort rises while less than this share of `EXTRA` is used. The margin is there because a shorter period can
 * double the load.
 */
const RISES_BELOW = 0.6

/**
 * The sizes of an update in bytes. Until a link is measured, it has `first` for each value, and at least `firstLeast`.
 * Later it has at least `least`. From `worthwhile` on, it outweighs its packets' headers.
 */
const BYTES = { first: 0.02, firstLeast: 4000, least: 256, worthwhile: 2000 }

/** While a site fetches the model, updates shrink by this factor, so that they are still stored when it needs them. */
const WHILE_JOINING = 4

/**
 * The factor by which each update grows while all other sites are gone. It is small, since they may come back and fetch
 * the updates.
 */
const GROWTH_ALONE = 1.005

/**
 * The period is reviewed once both `steps` and `ms` have passed, and is the median of the last `remembered` reviews.
 */
const REVIEW = { steps: 3, ms: 1000, remembered: 5 }

/** How long a missing site is expected back. */
const ABSENCE_MS = 600_000

/** The number of recent steps over which a step's duration is measured. */
const RECENT = 16

/** The milliseconds of the link that each update of the final flush may take. */
const FLUSH_INTERVAL_MS = 1000

/** The share of the time between two updates over which a slow link staggers its sends to the other sites. */
const SPREAD = 3 / 4

interface ScheduleComponents extends SparseComponents {
  sum: Pick<SharedSum, 'claimsOf'>
  feeds: Pick<Feeds, 'budget' | 'headroom' | 'hasRoom' | 'roundTripMs' | 'bottleneck'>
}

/**
 * Decides how often a site publishes its changes under `sparse`, and how many bytes each update may have. As long as
 * its link and its processor have room, it first makes updates denser, and then more frequent.
 */
export class Schedule {
  /** The shortest period that this site can afford. */
  affordable = USUAL_PERIOD
  /** Local steps between two updates of a part. */
  period: number
  readonly longestPeriod: number
  readonly #c: ScheduleComponents
  readonly #isAutomatic: boolean
  readonly #longest: Part
  readonly #stepsAt: number[] = []
  /** What the latest reviews found affordable. */
  readonly #periods: number[] = []
  /** The index of the part whose turn it is. */
  #next: number | undefined
  #turns = 0
  #bytes: number
  /** The work that the site currently affords, as a multiple of `BASIC`. */
  #effort = 1
  #reviewed: { at: number; step: number; used: ProcessorTime | undefined } | undefined
  #largestSwarm = { sites: 0, at: 0 }
  #limit: Delivery['limit'] = 'none'

  constructor(components: ScheduleComponents, every: number | 'auto') {
    this.#c = components
    this.#isAutomatic = every === 'auto'
    this.period = this.longestPeriod = every === 'auto' ? USUAL_PERIOD : every
    this.#longest = components.parts.reduce((a, b) => (b.length > a.length ? b : a))
    this.#bytes = Math.max(BYTES.firstLeast, BYTES.first * this.#longest.length)
  }

  get state(): Omit<Delivery, 'delivered'> {
    const density = this.density(this.#longest, this.#bytes)
    const limit = this.#isSlow && !this.#c.feeds.hasRoom(this.intervalMs) ? 'link' : this.#limit
    return { density, period: this.period, limit, ...(limit === 'link' && { limitedBy: this.#c.feeds.bottleneck }) }
  }

  /**
   * The planned milliseconds from one step with updates to the next. The actual rate is not used, since a congested
   * link would then ask for ever larger and rarer updates.
   */
  get intervalMs(): number {
    return this.#stepMs * Math.max(1, this.period / this.#c.parts.length)
  }

  /** Whether the link allows less than half of the highest density, and less than even a busy processor. */
  get isStarved(): boolean {
    return this.#bytes < bytesFor(this.#longest, Math.min(DENSITY.most / 2, BASIC.entries / this.#longest.length))
  }

  /** How far link and processor are from holding updates back, from 0 to 1. */
  get ease(): number {
    return (this.#headroom * this.density(this.#longest, Infinity)) / DENSITY.most
  }

  /** The time over which an update may leave for the other sites; 0 unless the link is slow. */
  get spreadMs(): number {
    return this.#isSlow ? SPREAD * Math.min(FLUSH_INTERVAL_MS, (this.#stepMs * this.period) / this.#c.parts.length) : 0
  }

  /**
   * Advances the schedule by one step, and returns the parts that are due. Sites with equal steps take the same part at
   * the same step.
   */
  onStep(step: number): Part[] {
    const { parts, clock, sites, sum, progress } = this.#c
    if (this.#stepsAt.push(clock.now()) > RECENT) this.#stepsAt.shift()
    this.#review(step)
    if (this.#isAutomatic) {
      // Each site has to take all updates. One with many more steps can do that although its own period is long.
      const peers = sites().filter(site => progress(site) <= 2 * step)
      const periods = peers.map(site => sum.claimsOf(site)?.affordable ?? 1)
      this.period = Math.min(USUAL_PERIOD, Math.max(this.affordable, ...periods))
    }
    const position = (at: number): number => Math.floor((at * parts.length) / this.period)
    const due = position(step) - position(step - 1)
    this.#next ??= position(step - 1) % parts.length
    // After a change of period it gets back in step one part at a time, so that none is left out.
    const behind = (((position(step - 1) - this.#next) % parts.length) + parts.length) % parts.length
    const correction = behind === 0 || due === 0 || this.#turns++ % 2 ? 0 : 2 * behind <= parts.length ? 1 : -1
    const taken = [...parts.slice(this.#next), ...parts.slice(0, this.#next)].slice(
      0,
      due === parts.length ? due : due + correction,
    )
    this.#next = (this.#next + taken.length) % parts.length
    return taken
  }

  /** Sets and returns the size of the next update, in bytes. Call it once for each update. */
  nextBytes(): number {
    const { sites, joining } = this.#c
    const wanted = this.#budget ?? this.#bytes * (sites().length > 0 ? 1 : GROWTH_ALONE)
    // The measurement follows what is sent, so it must not count while less is sent on purpose.
    if (joining?.()) return Math.max(BYTES.least, Math.min(wanted, this.#bytes / WHILE_JOINING))
    // Nor must an empty update, as the first ones are, make a fast link seem slow.
    const least = this.#headroom === 1 ? this.#bytes : BYTES.least
    this.#bytes = Math.max(least, Math.min(this.#longest.length, wanted))
    return this.#bytes
  }

  density(part: Part, bytes: number): number {
    return densityFor(part, bytes, Math.min(DENSITY.most, (this.#effort * BASIC.entries) / part.length))
  }

  /** The density of an update in the final flush, when the processor has nothing else to do. */
  flushDensity(part: Part): number {
    return densityFor(part, Math.max(this.#bytes, this.#c.feeds.budget(FLUSH_INTERVAL_MS, 1) ?? 0), DENSITY.flush)
  }

  get #isSlow(): boolean {
    return this.density(this.#longest, this.#bytes) < this.density(this.#longest, Infinity)
  }

  get #budget(): number | undefined {
    return this.#c.feeds.budget(this.intervalMs, this.#updates)
  }

  get #headroom(): number {
    return this.#c.feeds.headroom(this.intervalMs, this.#updates)
  }

  /** The number of updates in `intervalMs`. */
  get #updates(): number {
    return Math.max(1, this.#c.parts.length / this.period)
  }

  /** The mean duration of the recent steps, without the longest, which may have been a pause. */
  get #stepMs(): number {
    const gaps = this.#stepsAt.slice(1).map((at, i) => at - this.#stepsAt[i]!)
    const usual = gaps.sort((a, b) => b - a).slice(gaps.length > 2 ? 1 : 0)
    return usual.length === 0 ? 1000 : Math.max(1, usual.reduce((sum, gap) => sum + gap, 0) / usual.length)
  }

  #review(step: number): void {
    const { clock, processorTime } = this.#c
    const [last, at] = [this.#reviewed, clock.now()]
    const leastMs = Math.max(REVIEW.ms, this.intervalMs)
    if (last && (Math.abs(step - last.step) < REVIEW.steps || at - last.at < leastMs)) return
    const used = processorTime?.()
    this.#reviewed = { at, step, used }
    const basicPeriod = this.#basicPeriod()
    const forDensity = Math.max(1, (DENSITY.most * this.#longest.length) / BASIC.entries)
    const load = last ? this.#load(at - last.at, last.used, used) : 1
    if (load > 1) this.#effort /= Math.min(2, load)
    else if (load < RISES_BELOW) this.#effort *= Math.min(2, 1 / Math.sqrt(load))
    this.#effort = this.#awaitsSite(at) ? 1 : Math.max(1, Math.min(forDensity * basicPeriod, this.#effort))
    const byProcessor = Math.round(basicPeriod / Math.max(1, this.#effort / forDensity))
    const byLink = this.#linkPeriod()
    if (this.#periods.push(Math.max(byProcessor, byLink)) > REVIEW.remembered) this.#periods.shift()
    this.affordable = Math.min(USUAL_PERIOD, median(this.#periods))
    if (this.#effort < forDensity) this.#limit = 'processor'
    else if (!this.#isAutomatic || this.affordable === 1) this.#limit = 'none'
    else this.#limit = byLink > byProcessor ? 'link' : 'processor'
  }

  #basicPeriod(): number {
    const { parts, sites, contribution } = this.#c
    const ofPart = Math.max(this.#longest.length / BASIC.values, sites().length / BASIC.messages)
    return Math.min(USUAL_PERIOD, Math.max(Math.ceil(parts.length * ofPart), contribution?.period() ?? Infinity))
  }

  /** The share of `EXTRA` that these milliseconds have used. */
  #load(ms: number, before?: ProcessorTime, after?: ProcessorTime): number {
    const { parts, sites } = this.#c
    const messages = (1000 * parts.length * sites().length) / (this.period * this.#stepMs) / EXTRA.messages
    if (!before || !after) return messages
    const allowed = Math.min(EXTRA.thread * ms, EXTRA.process * (after.process - before.process))
    return Math.max(messages, (after.thread - before.thread) / Math.max(1, allowed))
  }

  /**
   * The shortest period that the link allows. A slow link gets an update at each step, since a larger one would arrive
   * late, unless that update would be tiny.
   */
  #linkPeriod(): number {
    const { parts, feeds } = this.#c
    const budget = this.#budget
    if (budget === undefined) return Math.min(parts.length, this.#basicPeriod())
    const periodFor = (bytes: number): number => (this.period * bytes) / budget
    const dense = periodFor(bytesFor(this.#longest, this.density(this.#longest, Infinity) / 2))
    const period = Math.min(dense, Math.max(parts.length, periodFor(BYTES.worthwhile)))
    const most = feeds.hasRoom(this.intervalMs) ? this.period / 2 : Infinity
    return Math.ceil(Math.max(1, Math.min(most, period), feeds.roundTripMs / this.#stepMs))
  }

  /** Whether a site is missing or joining. Extra updates would push those that it needs out of the stores. */
  #awaitsSite(at: number): boolean {
    const sites = this.#c.sites().length
    if (sites >= this.#largestSwarm.sites || at > this.#largestSwarm.at + ABSENCE_MS) this.#largestSwarm = { sites, at }
    return sites < Math.max(1, this.#largestSwarm.sites) || this.#c.joining?.() === true
  }
}
