import type { Delivery } from '../../core/events/delivery.ts'
import type { ProcessorTime } from '../../core/machine/processor-time.ts'
import { median } from '../../core/math/median.ts'
import { splitIndexOf } from '../../core/model/shard-layout.ts'
import { ABSENCE_MS } from './absences.ts'
import type { Feeds } from './feeds.ts'
import { LinkPace, type LinkPaceComponents } from './link-pace.ts'
import type { Range } from './ranges.ts'
import { bytesFor, DENSITY, densityFor } from './update.ts'

/** The longest automatic period. A period is the number of local steps in which a site publishes every range once. */
export const USUAL_PERIOD = 10

/**
 * The work that a site does even if its processor is busy. An update may always have this many `entries`. A short run,
 * which needs a shorter period, may also go through this many `values` and send this many `messages` in a step.
 * Those let ten sites publish a small adapter after every step, as many sites suffer most from late changes.
 */
const BASIC = { entries: 2 ** 19, values: 2 ** 22, messages: 64 }

/**
 * The limits on work beyond `BASIC`: the share of the process's processor time and the share of one thread that this
 * thread may use, the number of messages a second, and the share of a trainer's time for arithmetic on its accelerator.
 */
const EXTRA = { process: 0.2, thread: 0.5, messages: 50, accelerator: 0.05 }

/**
 * The effort rises while less than this share of `EXTRA` is used. The margin is there because a shorter period can
 * double the load.
 */
const RISES_BELOW = 0.6

/**
 * The sizes of an update in bytes. Until a link is measured, an update has `first` bytes for each value of the longest
 * range, and at least `firstLeast`. Later it has at least `least`, so that a slow link gets rarer updates and not empty ones. From `worthwhile` on, it outweighs its packets'
 * headers.
 */
const BYTES = { first: 0.02, firstLeast: 4000, least: 1000, worthwhile: 2000 }

/** While a site fetches the model, updates shrink by this factor, so that they are still stored when it needs them. */
const WHILE_JOINING = 4

/**
 * The factor by which each update grows while all other sites are gone. It is small, since they may come back and fetch
 * the updates.
 */
const GROWTH_ALONE = 1.005

/**
 * A review of the processor's load and the link is due once both `steps` and `ms` have passed. The affordable period is
 * the median of the last `remembered` reviews.
 */
const REVIEW = { steps: 3, ms: 1000, remembered: 5 }

/** A pace that is slower by this factor makes the earlier reviews void. */
const MUCH_SLOWER = 1.5

/** The number of recent steps over which a step's duration is measured. */
const RECENT = 16

/** The milliseconds for which each update may occupy the link in the final flush, which follows the last step. */
const FLUSH_INTERVAL_MS = 1000

/** The share of the time between two updates over which a slow link staggers its sends to the other sites. */
const SPREAD = 3 / 4

/**
 * The share of the time in which the host of a stage or slice sends updates. Activations use the same link, so larger
 * updates slow the steps, which leaves time for still larger ones.
 */
const BESIDE_ACTIVATIONS = 2 / 3

type ScheduleComponents = LinkPaceComponents & {
  feeds: Pick<Feeds, 'budget' | 'headroom' | 'hasRoom' | 'roundTripMs' | 'bottleneck' | 'takesMerged'>
}

/**
 * Decides how often a site publishes its changes under `sparse` averaging, and how large each update may be. The model
 * is cut into *ranges*, which take turns, and an update carries the largest changes of one range. Two figures are
 * controlled:
 *
 * - The *density* is the share of a range's values that an update carries. `nextBytes` fits it to the measured link.
 * - The *period* is the number of steps between two updates of a range. `#review` fits it to processor and link.
 *
 * As long as both have room, updates first become denser, and then more frequent. Every site has to receive all
 * updates, so each announces the period that it can afford, and the longest one is used.
 */
export class Schedule {
  /** The shortest period that this site can afford. Its updates announce it to the other sites. */
  affordable = USUAL_PERIOD
  /** The period in use: the number of local steps between two updates of a range. */
  period: number
  /** The period that the user has set, or else the longest automatic one. */
  readonly longestPeriod: number
  /** How long the steps wait for the links. A period that the user has set turns that off. */
  readonly pace: LinkPace
  readonly #c: ScheduleComponents
  readonly #isAutomatic: boolean
  /** The longest range, for which densities and sizes are planned. */
  readonly #longest: Range
  /** The times at which the recent steps ended. */
  readonly #stepsAt: number[] = []
  /** The periods that the latest reviews found affordable. */
  readonly #periods: number[] = []
  /** The index of the range whose turn it is. */
  #next: number | undefined
  /** Counts the chances to get back in step with the other sites. Every second one is taken. */
  #turns = 0
  /** The size in bytes that the link currently allows an update. */
  #bytes: number
  /** The work that the processor currently affords, as a multiple of `BASIC`. It buys density first, then frequency. */
  #effort = 1
  /** The time, step, processor time and pace at the last review. */
  #reviewed: { at: number; step: number; used: ProcessorTime | undefined; slowdown: number } | undefined
  /** The most other sites that were present within `ABSENCE_MS`, and when that was last so. */
  #largestSwarm = { sites: 0, at: 0 }
  /** The milliseconds that the trainer has spent on the arithmetic of `sparse` since the last review. */
  #trainerMs = { processor: 0, accelerator: 0 }
  /** What held updates back at the last review. */
  #limit: Delivery['limit'] = 'none'

  constructor(components: ScheduleComponents, every: number | 'auto') {
    this.#c = components
    this.#isAutomatic = every === 'auto'
    this.period = this.longestPeriod = every === 'auto' ? USUAL_PERIOD : every
    this.#longest = components.ranges.reduce((a, b) => (b.length > a.length ? b : a))
    this.pace = new LinkPace(components, components.ranges.length * bytesFor(this.#longest, DENSITY.most))
    this.#bytes = this.#firstBytes
  }

  /** The current density and period, and what limits them, for the site's status and report. */
  get state(): Pick<Delivery, 'density' | 'period' | 'limit' | 'limitedBy'> {
    const density = this.density(this.#longest, this.#bytes)
    const limit = this.isSlow && !this.#c.feeds.hasRoom(this.intervalMs) ? 'link' : this.#limit
    return { density, period: this.period, limit, ...(limit === 'link' && { limitedBy: this.#c.feeds.bottleneck }) }
  }

  /**
   * The planned milliseconds from one step with updates to the next. The actual rate is not used, since a congested
   * link would then ask for ever larger and rarer updates.
   */
  get intervalMs(): number {
    return this.stepMs * Math.max(1, this.period / this.#c.ranges.length)
  }

  /**
   * The milliseconds over which the sends of one update to the other sites are staggered; 0 unless the link is slow.
   */
  get spreadMs(): number {
    return this.isSlow ? SPREAD * Math.min(FLUSH_INTERVAL_MS, (this.stepMs * this.period) / this.#c.ranges.length) : 0
  }

  /**
   * Advances the schedule by one step, and returns the ranges that are due. Sites with equal steps take the same range at
   * the same step.
   */
  onStep(step: number): Range[] {
    const { ranges, clock, sites, sum, progress, feeds } = this.#c
    if (this.#stepsAt.push(clock.now()) > RECENT) this.#stepsAt.shift()
    if (this.#isAutomatic) this.pace.onStep(step, this.#ownBytes)
    this.#review(step)
    if (this.#isAutomatic) {
      // A site that has made over twice as many steps is left out: its steps are so short that it can take this site's
      // updates although its own period is long. So is one that takes merged updates.
      const peers = sites().filter(site => progress(site) <= 2 * step && !feeds.takesMerged(site))
      const periods = peers.map(site => sum.claimsOf(site)?.affordable ?? 1)
      this.period = Math.min(USUAL_PERIOD, Math.max(this.affordable, ...periods))
    }
    // The number of updates up to a step. It depends only on step and period, so it is the same at all sites.
    const position = (at: number): number => Math.floor((at * ranges.length) / this.period)
    const due = position(step) - position(step - 1)
    this.#next ??= position(step - 1) % ranges.length
    // A change of period makes `position` jump, but the ranges must go on in order, so that none is left out. The site
    // gets back in step by taking one range more or one fewer at every second chance, whichever way is shorter.
    const behind = (((position(step - 1) - this.#next) % ranges.length) + ranges.length) % ranges.length
    const correction = behind === 0 || due === 0 || this.#turns++ % 2 ? 0 : 2 * behind <= ranges.length ? 1 : -1
    const taken = [...ranges.slice(this.#next), ...ranges.slice(0, this.#next)].slice(
      0,
      due === ranges.length ? due : due + correction,
    )
    this.#next = (this.#next + taken.length) % ranges.length
    return taken
  }

  /** Counts time in which the trainer has computed for `sparse`, instead of making steps. */
  onTrainerWork(ms: number, isOnAccelerator: boolean): void {
    this.#trainerMs[isOnAccelerator ? 'accelerator' : 'processor'] += ms
  }

  /** Sets and returns the size of the next update, in bytes. Call it once for each update. */
  nextBytes(): number {
    const { sites, joining } = this.#c
    const wanted = this.#budget ?? this.#bytes * (sites().length > 0 ? 1 : GROWTH_ALONE)
    // The link's budget follows the sizes that are sent, so it is not stored while less is sent on purpose.
    if (joining?.()) return Math.max(BYTES.least, Math.min(wanted, this.#bytes / WHILE_JOINING))
    // Likewise an empty update, as the first ones are, must not make a fast link seem slow.
    // Tiny updates would not show a slow link either, and the first steps would then pass without waiting for it.
    const least = this.#headroom === 1 ? this.#bytes : this.pace.isEarly ? this.#firstBytes : BYTES.least
    this.#bytes = Math.max(least, Math.min(this.#longest.length, wanted))
    return this.#bytes
  }

  /** Returns the density at which an update of a range has about these bytes, or less if the processor is the limit. */
  density(range: Range, bytes: number): number {
    return densityFor(range, bytes, Math.min(DENSITY.most, (this.#pacedEffort * BASIC.entries) / range.length))
  }

  /** Returns the density of an update in the final flush, when the processor has nothing else to do. */
  flushDensity(range: Range): number {
    // No step waits for these updates, so even a slow link gets ones that outweigh their headers.
    const bytes = Math.max(BYTES.worthwhile, this.#bytes, this.#c.feeds.budget(FLUSH_INTERVAL_MS, 1) ?? 0)
    return densityFor(range, bytes, DENSITY.flush)
  }

  /** Whether the link holds the density below what the processor affords. */
  get isSlow(): boolean {
    return this.density(this.#longest, this.#bytes) < this.density(this.#longest, Infinity)
  }

  /** Whether the link holds the density below half of what the processor affords. */
  get isStarved(): boolean {
    const isSparse = 2 * this.density(this.#longest, this.#bytes) < this.density(this.#longest, Infinity)
    return isSparse && !this.#c.feeds.hasRoom(this.intervalMs)
  }

  get #firstBytes(): number {
    return Math.max(BYTES.firstLeast, BYTES.first * this.#longest.length)
  }

  /** The part of `intervalMs` in which updates may occupy the link. */
  get #sendingMs(): number {
    return this.intervalMs * (splitIndexOf(this.#c.shards[0]!.name) === undefined ? 1 : BESIDE_ACTIVATIONS)
  }

  /** The bytes that the slowest path allows an update; undefined until a path is measured. */
  get #budget(): number | undefined {
    return this.#c.feeds.budget(this.#sendingMs, this.#updates)
  }

  /** The links' spare capacity, from 0 if one is full to 1 if none is known to be over half full. */
  get #headroom(): number {
    return this.#c.feeds.headroom(this.#sendingMs, this.#updates)
  }

  /** The number of updates that leave in `intervalMs`. */
  get #updates(): number {
    return Math.max(1, this.#c.ranges.length / this.period)
  }

  /** The bytes that the updates of one step would have on a fast link. */
  get #ownBytes(): number {
    const density = DENSITY.most * Math.min(1, this.#effort / this.#densestEffort)
    return (this.#c.ranges.length * bytesFor(this.#longest, density)) / this.#periodAt(this.#effort)
  }

  /** The effort in use. Steps that wait for the link leave the processor time for that much more work. */
  get #pacedEffort(): number {
    return Math.max(this.#effort, this.pace.slowdown)
  }

  /** The effort at which the longest range reaches the highest density. Only effort beyond it shortens the period. */
  get #densestEffort(): number {
    return Math.max(1, (DENSITY.most * this.#longest.length) / BASIC.entries)
  }

  #periodAt(effort: number): number {
    return Math.max(1, Math.round(this.#basicPeriod() / Math.max(1, effort / this.#densestEffort)))
  }

  /**
   * The mean duration of the recent steps, without the longest, which may have been a pause. If the links set a slower
   * pace, it is that, so that updates grow to fill it.
   */
  get stepMs(): number {
    const gaps = this.#stepsAt.slice(1).map((at, i) => at - this.#stepsAt[i]!)
    const usual = gaps.sort((a, b) => b - a).slice(gaps.length > 2 ? 1 : 0)
    const mean = usual.length === 0 ? 1000 : usual.reduce((sum, gap) => sum + gap, 0) / usual.length
    return Math.max(1, mean, this.pace.stepMs)
  }

  /** Adapts the effort to the processor's load, and derives the affordable period, if a review is due. */
  #review(step: number): void {
    const { clock, processorTime } = this.#c
    const [last, at] = [this.#reviewed, clock.now()]
    const leastMs = Math.max(REVIEW.ms, this.intervalMs)
    // The first steps of a short run teach the most, so a much slower pace takes effect at once.
    const { slowdown } = this.pace
    if (last && slowdown > MUCH_SLOWER * last.slowdown) this.#periods.length = 0
    else if (last && (Math.abs(step - last.step) < REVIEW.steps || at - last.at < leastMs)) return
    const used = processorTime?.()
    this.#reviewed = { at, step, used, slowdown }
    const forDensity = this.#densestEffort
    // While the pace pays for the work, the load says nothing about what the processor affords without it.
    const load = last && slowdown <= this.#effort ? this.#load(at - last.at, last.used, used) : 1
    this.#trainerMs = { processor: 0, accelerator: 0 }
    if (load > 1) this.#effort /= Math.min(2, load)
    else if (load < RISES_BELOW) this.#effort *= Math.min(2, 1 / Math.sqrt(load))
    this.#effort = this.#awaitsSite(at) ? 1 : Math.max(1, Math.min(forDensity * this.#basicPeriod(), this.#effort))
    const byProcessor = this.#periodAt(this.#pacedEffort)
    const byLink = this.#linkPeriod()
    if (this.#periods.push(Math.max(byProcessor, byLink)) > REVIEW.remembered) this.#periods.shift()
    this.affordable = Math.min(USUAL_PERIOD, median(this.#periods))
    if (this.#pacedEffort < forDensity) this.#limit = 'processor'
    else if (!this.#isAutomatic || this.affordable === 1) this.#limit = 'none'
    else this.#limit = byLink > byProcessor ? 'link' : 'processor'
  }

  /** Returns the period without extra effort: `USUAL_PERIOD`, or less in a short run, as far as `BASIC` allows. */
  #basicPeriod(): number {
    const { ranges, sites, contribution } = this.#c
    const ofPart = Math.max(this.#longest.length / BASIC.values, sites().length / BASIC.messages)
    return Math.min(USUAL_PERIOD, Math.max(Math.ceil(ranges.length * ofPart), contribution?.period() ?? Infinity))
  }

  /**
   * Returns the load of the last `ms` milliseconds, as a share of the tightest limit in `EXTRA`. Above 1 it is too
   * high.
   */
  #load(ms: number, before?: ProcessorTime, after?: ProcessorTime): number {
    const { ranges, sites } = this.#c
    const messages = (1000 * ranges.length * sites().length) / (this.period * this.stepMs) / EXTRA.messages
    if (!before || !after) return messages
    const allowed = Math.min(EXTRA.thread * ms, EXTRA.process * (after.process - before.process))
    const { processor, accelerator } = this.#trainerMs
    const used = after.thread - before.thread + processor
    return Math.max(messages, used / Math.max(1, allowed), accelerator / (EXTRA.accelerator * ms))
  }

  /**
   * Returns the shortest period that the link allows. That is the one at which updates still have half the density that
   * the processor affords. A slower link still gets an update at each step, since a larger one would arrive late,
   * unless that update would be tiny. No period is shorter than a round trip.
   */
  #linkPeriod(): number {
    const { ranges, feeds } = this.#c
    const budget = this.#budget
    if (budget === undefined) return Math.min(ranges.length, this.#basicPeriod())
    const periodFor = (bytes: number): number => (this.period * bytes) / budget
    const dense = periodFor(bytesFor(this.#longest, this.density(this.#longest, Infinity) / 2))
    const period = Math.min(dense, Math.max(ranges.length, periodFor(BYTES.worthwhile)))
    // On a link with much room, the budget is low only because little was sent, so half the period is tried.
    const most = feeds.hasRoom(this.intervalMs) ? this.period / 2 : Infinity
    // Where the steps wait for the link, rarer updates would only leave it idle.
    const paced = this.pace.longestPeriod(this.stepMs)
    return Math.ceil(Math.max(1, Math.min(most, period, paced), feeds.roundTripMs / this.stepMs))
  }

  /** Whether a site is missing or joining. Extra updates would push those that it needs out of the stores. */
  #awaitsSite(at: number): boolean {
    const sites = this.#c.sites().length
    if (sites >= this.#largestSwarm.sites || at > this.#largestSwarm.at + ABSENCE_MS) this.#largestSwarm = { sites, at }
    return sites < Math.max(1, this.#largestSwarm.sites) || this.#c.joining?.() === true
  }
}
