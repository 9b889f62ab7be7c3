import { lowerMedian } from '../../core/math/median.ts'

/** The share of the time between two updates in which one should arrive. The rest is for heartbeats and reports. */
const USED = 0.9

/** The least delay that is aimed for. Shorter ones say more about busy processors than about the link. */
const LEAST_DELAY_MS = 100

/** The weight of the earlier measurements at each new one. */
const MEMORY = 0.8

/** The share of its allowed delay beyond which an update counts as loading the link. */
const BUSY = 1 / 10

/** An update that takes this many times as long as it should is stuck in a queue. */
const CONGESTED = 4

/**
 * A path with this many times the usual delay is slow at its far end. A site's updates queue behind each other on its own link,
 * so even the paths to sites with equal links can differ more than fourfold.
 */
const SLOWER = 5

/**
 * Returns the paths whose far ends have much slower links than the rest, the slowest first.
 * @param paths the paths, with their delays beyond a round trip
 * @param spreadMs the time over which an update leaves for all sites
 */
export function slowPaths<Path extends { ms: number }>(paths: readonly Path[], spreadMs: number): Path[] {
  const usual = lowerMedian(paths.map(({ ms }) => ms))
  return paths.filter(({ ms }) => ms > SLOWER * usual + spreadMs).sort((a, b) => b.ms - a.ms)
}

/**
 * Returns the bytes a millisecond that a site's link carries to each of its partners at once, or undefined if updates
 * arrive too soon to tell. Neither a few paths that are slow at their far end count, nor a few within one building.
 * @param paths each path's meter, and the milliseconds by which its updates leave late on purpose
 */
export function sendingRate(paths: readonly { meter: LinkMeter; turnMs: number }[]): number | undefined {
  const rates = paths.map(({ meter }) => meter.bytesPerMs).sort((a, b) => b - a)
  // The k quickest paths together carry k times what the last of them does, whether they share the link or take turns.
  const together = rates.map((rate, i) => (2 * (i + 1) < paths.length ? 0 : (i + 1) * rate))
  // Staggered sends leave the link idle in between, so there one path says more.
  const single = lowerMedian(paths.map(({ meter, turnMs }) => meter.bytes / Math.max(1, meter.delayMs - turnMs)))
  const rate = Math.max(single, ...together) / paths.length
  return lowerMedian(paths.map(({ meter }) => meter.bytes)) / rate > LEAST_DELAY_MS / 2 ? rate : undefined
}

/**
 * Finds how much the path to one site carries, from the time that updates take to be confirmed. Like delay-based TCP, it needs no probes
 * and yields to other traffic, such as that to the other sites.
 */
export class LinkMeter {
  #roundTripMs: number
  /** The updates under way, by number. An update's `bytes` include those that were ahead of it. */
  readonly #flying = new Map<number, { at: number; own: number; bytes: number }>()
  /**
   * The mean size and time of updates. It is weighted by bytes, because a range with little to send, such as an
   * embedding, says little about the link.
   */
  #mean = { bytes: 0, own: 0, ms: 0, weight: 0 }

  constructor(roundTripMs: number) {
    this.#roundTripMs = roundTripMs
  }

  get isMeasured(): boolean {
    return this.#mean.weight > 0
  }

  get roundTripMs(): number {
    return this.#roundTripMs
  }

  /** How long updates take beyond a round trip. */
  get delayMs(): number {
    return Math.max(0, this.#mean.ms - this.#roundTripMs)
  }

  /**
   * How long an update takes beyond a round trip, without the time of those ahead of it. So a backlog does not make a
   * link seem slow.
   */
  get ownDelayMs(): number {
    return this.isMeasured ? (this.delayMs * this.#mean.own) / this.#mean.bytes : 0
  }

  /** The mean bytes that arrive within `delayMs`: an update, and those ahead of it. */
  get bytes(): number {
    return this.#mean.bytes
  }

  /** The rate at which the path carries updates; 0 before any measurement. */
  get bytesPerMs(): number {
    return this.#mean.bytes / Math.max(1, this.delayMs)
  }

  /** Records that the update with this number and `own` bytes has left. */
  sent(number: number, own: number, now: number): void {
    if (this.#flying.has(number)) return
    const bytes = this.#flying.values().reduce((sum, update) => sum + update.own, own)
    this.#flying.set(number, { at: now, own, bytes })
  }

  /** Records that an update was confirmed. @returns the milliseconds that it took, if it was being measured */
  confirmed(number: number, now: number): number | undefined {
    const update = this.#flying.get(number)
    if (!update) return undefined
    this.#flying.delete(number)
    const latest = { bytes: update.bytes, ms: Math.max(1, now - update.at) }
    const { bytes, own, ms } = this.#mean
    const weight = MEMORY * this.#mean.weight + update.own
    const share = update.own / weight
    const mix = (mean: number, value: number): number => mean + share * (value - mean)
    this.#mean = { bytes: mix(bytes, latest.bytes), own: mix(own, update.own), ms: mix(ms, latest.ms), weight }
    this.#roundTripMs = Math.min(this.#roundTripMs, latest.ms)
    return latest.ms
  }

  /** Returns the bytes that each of `updates` updates in `intervalMs` may have; undefined before any measurement. */
  budget(intervalMs: number, updates = 1): number | undefined {
    if (!this.isMeasured) return undefined
    const { bytes, ms } = this.#mean
    const perInterval = bytes * Math.min(1, intervalMs / ms)
    return perInterval * this.growth(intervalMs, updates)
  }

  /**
   * Returns the factor by which updates could grow. It is at most 2, because a traffic shaper lets a short burst
   * through at any speed, so the link may be slower than it seems.
   */
  growth(intervalMs: number, updates: number): number {
    return Math.min(2, this.#goalMs(intervalMs) / this.#mean.ms / updates)
  }

  /** Whether updates take a good share of their time. If not, the budget is low only because little was sent. */
  isBusy(intervalMs: number): boolean {
    return this.delayMs > BUSY * (this.#goalMs(intervalMs) - this.#roundTripMs)
  }

  isCongested(intervalMs: number, now: number): boolean {
    return this.#flightMs(now) + this.#roundTripMs > CONGESTED * this.#goalMs(intervalMs)
  }

  /** Returns the milliseconds beyond a round trip for which the oldest unconfirmed update has been under way. */
  #flightMs(now: number): number {
    const [oldest] = this.#flying.values()
    return Math.max(0, now - (oldest?.at ?? now) - this.#roundTripMs)
  }

  /** Returns the time within which an update should be confirmed. */
  #goalMs(intervalMs: number): number {
    return this.#roundTripMs + Math.max(LEAST_DELAY_MS, USED * intervalMs)
  }
}
