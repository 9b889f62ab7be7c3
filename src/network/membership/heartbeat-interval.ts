import { MAX_INTERVAL_MS, type Status } from './status.ts'

/** Up to this many other peers the interval stays as it is. */
const SMALL_SWARM = 8

/** A peer relays about six copies of each status of a kilobyte, so this holds its share near 10 kB/s in a swarm of any size. */
const MS_PER_PEER = 750

/** Intervals for which a swarm keeps its largest size. */
const REMEMBERED = 5

/**
 * The time between a peer's heartbeats. It shrinks only after a while: an overloaded swarm loses members, and more heartbeats would
 * keep it overloaded.
 */
export class GrowingInterval {
  readonly #leastMs: number
  #longest = { ms: 0, until: 0 }

  constructor(leastMs: number) {
    this.#leastMs = leastMs
  }

  /** In milliseconds. @param others peers known now; 0 restores the short interval at once */
  at(now: number, others: number): number {
    const ms = Math.max(this.#leastMs, Math.min(MAX_INTERVAL_MS, MS_PER_PEER * (others - SMALL_SWARM)))
    if (others === 0 || ms >= this.#longest.ms || now >= this.#longest.until)
      this.#longest = { ms, until: now + REMEMBERED * ms }
    return this.#longest.ms
  }
}

/** Whether a peer needs the others' statuses anew: it has restarted, or its interval shows that it has lost most of them. */
export function hasForgotten(before: Status, { startedAt, intervalMs = 0 }: Status): boolean {
  return startedAt !== before.startedAt || intervalMs < (before.intervalMs ?? 0) / 2
}
