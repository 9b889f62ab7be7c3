import type { Clock } from './clock.ts'
import { SLOWEST_LINK } from './slowest-link.ts'

/** Longest period over which progress is judged, in milliseconds. */
const MAX_PERIOD_MS = 15_000

/**
 * Bytes a millisecond that count as progress. Framing, bursts and other streams leave a transfer only a share of its
 * link.
 */
const MIN_RATE = SLOWEST_LINK / 2

/**
 * A clock for `withDeadline` that extends the deadline while bytes are moving. A stalled transfer still ends within the
 * deadline's own length, and a trickle extends nothing.
 * @param moved returns the bytes transferred so far
 */
export function progressClock(clock: Pick<Clock, 'sleep'>, moved: () => number): Pick<Clock, 'sleep'> {
  return {
    async sleep(ms, signal) {
      const period = Math.min(ms / 2, MAX_PERIOD_MS)
      await clock.sleep(ms - period, signal)
      for (let before = -Infinity; moved() - before > MIN_RATE * period; ) {
        before = moved()
        await clock.sleep(period, signal)
      }
    },
  }
}
