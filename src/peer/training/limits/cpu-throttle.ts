import type { Clock } from '../../../core/time/clock.ts'

/**
 * The lowest share that a user may set. With less, the rests after slow steps would look like a hang to the liveness
 * probe.
 */
export const LEAST_CPU_SHARE = 0.1

/** The longest extra delay of a step. Work beside training, such as serving, may use up the whole share. */
const LONGEST_DELAY_MS = 60_000

/** Runs a piece of work and then rests. Resolves early when the signal fires. */
export type Throttle = (work: () => Promise<void>, signal: AbortSignal) => Promise<void>

/**
 * Returns a throttle that holds a process to a share of its cores on average.
 * @param cpuMs returns the process's processor time so far
 */
export function cpuThrottle(clock: Clock, cpuMs: () => number, share: number, cores: number): Throttle {
  /**
   * The processor time that the last rest paid for, and when that rest ends. It is read at the start of the rest,
   * because exchanges and evaluations go on during it.
   */
  let paid: { cpuMs: number; until: number } | undefined
  return async (work, signal) => {
    const began = clock.now()
    paid ??= { cpuMs: cpuMs(), until: began }
    await work()
    const [now, used] = [clock.now(), cpuMs()]
    const due = paid.until + (used - paid.cpuMs) / (share * cores)
    const latest = began + (now - began) / share + LONGEST_DELAY_MS
    paid = { cpuMs: used, until: Math.max(now, Math.min(due, latest)) }
    // The sleep fails only when the signal fires, which just ends the rest early.
    if (paid.until > now) await clock.sleep(paid.until - now, signal).catch(() => {})
  }
}
