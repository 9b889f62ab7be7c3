import { sum } from 'd3-array'
import { MAX_INTERVAL_MS, type ReportedExchange, type Status } from './status.ts'

/**
 * The interval in milliseconds for a number of other peers. A status of a kilobyte goes to each, and a swarm too large
 * for all to be connected relays about six copies. This holds a peer's share below about 10 kB/s at any size.
 */
const forSize = (others: number): number => Math.min(MAX_INTERVAL_MS, Math.max(500 * (others - 4), 750 * (others - 8)))

/** The number of intervals that pass before the interval may shrink. */
const REMEMBERED = 5

/** Heartbeats take this share of a slow link, but lengthen their interval for it by this factor at most: it delays failure detection. */
const LINK = { share: 0.04, stretch: 4 }

/**
 * The link is judged by this many exchanges. If their mean duration is below `leastMs`, they measure latency and not
 * bandwidth.
 */
const MEASURED = { exchanges: 32, leastMs: 50 }

/**
 * The bytes on the wire of a status with its credential, signature and packet headers, and of each exchange that it
 * reports.
 */
const BYTES = { status: 860, exchange: 240 }

/**
 * The time between a peer's heartbeats. It shrinks only after a while: an overloaded swarm loses members, and more
 * heartbeats would prolong the overload.
 */
export class GrowingInterval {
  readonly #leastMs: number
  readonly #recent: { bytes: number; ms: number; began: number }[] = []
  /** Bytes a millisecond for heartbeats to all peers. */
  #budget = Infinity
  #longest = { ms: 0, until: 0 }

  constructor(leastMs: number) {
    this.#leastMs = leastMs
  }

  /**
   * Estimates the link's rate from an exchange. Exchanges may overlap or pause, so the link has at least their joint
   * rate and their mean rate. The fastest one may be a mere burst.
   */
  onExchange(now: number, { bytesSent, ms }: Pick<ReportedExchange, 'bytesSent' | 'ms'>): void {
    const recent = this.#recent
    if (!(ms > 0 && bytesSent > 0)) return
    if (recent.push({ bytes: bytesSent, ms, began: now - ms }) > MEASURED.exchanges) recent.shift()
    const bytes = sum(recent, each => each.bytes)
    const allMs = sum(recent, each => each.ms)
    const together = bytes / (now - Math.min(...recent.map(({ began }) => began)))
    const rate = Math.max(together, bytes / allMs)
    this.#budget = allMs / recent.length < MEASURED.leastMs ? Infinity : LINK.share * rate
  }

  /** How many exchanges a status may report; at least one. With all of them it would grow with the interval, and save nothing. */
  exchangesFor(others: number): number {
    const { ms } = this.#longest
    if (ms > LINK.stretch * this.#leastMs) return 1
    return Math.max(1, Math.floor(((this.#budget * ms) / others - BYTES.status) / BYTES.exchange))
  }

  /**
   * Computes the current interval in milliseconds.
   * @param others the number of other peers known now; 0 restores the short interval at once
   */
  at(now: number, others: number): number {
    const affordable = Math.round((others * (BYTES.status + BYTES.exchange)) / this.#budget)
    const forLink = Math.min(affordable, Math.min(others, LINK.stretch) * this.#leastMs)
    const ms = Math.max(this.#leastMs, forLink, forSize(others))
    if (others === 0 || ms >= this.#longest.ms || now >= this.#longest.until)
      this.#longest = { ms, until: now + REMEMBERED * ms }
    return this.#longest.ms
  }
}

/** Whether a peer needs the others' statuses anew: it has restarted, or its interval shows that it has lost most of them. */
export function hasForgotten(before: Status, { startedAt, intervalMs = 0 }: Status): boolean {
  return startedAt !== before.startedAt || intervalMs < (before.intervalMs ?? 0) / 2
}
