import { MAX_INTERVAL_MS, type Status } from './status.ts'

/** Up to this many other peers the interval stays as it is. */
const SMALL_SWARM = 8

/** A peer relays about six copies of each status of a kilobyte, so this holds its share near 10 kB/s in a swarm of any size. */
const MS_PER_PEER = 750

/** Milliseconds between the heartbeats of a peer that knows so many others. */
export function grownInterval(heartbeatMs: number, others: number): number {
  return Math.max(heartbeatMs, Math.min(MAX_INTERVAL_MS, MS_PER_PEER * (others - SMALL_SWARM)))
}

/** Whether a peer needs the others' statuses anew: it has restarted, or its interval shows that it has lost most of them. */
export function hasForgotten(before: Status, { startedAt, intervalMs = 0 }: Status): boolean {
  return startedAt !== before.startedAt || intervalMs < (before.intervalMs ?? 0) / 2
}
