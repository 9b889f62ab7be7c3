import type { Clock } from './clock.ts'

/** Longest period over which progress is judged, in milliseconds. */
const MAX_PERIOD_MS = 15_000

/**
 * Bytes a millisecond that count as progress: 16 kb/s. A transfer may share a slow link with many others, so this is
 * far below the rate of any usable link.
 */
export const LEAST_PROGRESS = 2

/** The most bytes that buffers on the way take or deliver at once. */
const BURST_BYTES = 256 * 1024

/**
 * Returns the milliseconds for which a transfer of so many bytes may show no progress although it makes some, because
 * buffers hide it.
 */
export const burstMs = (bytes: number): number => Math.min(bytes, BURST_BYTES) / LEAST_PROGRESS

/**
 * A clock for `withDeadline` that counts only time without progress. Bytes that move win back time, up to the
 * deadline's own length. So a stalled transfer still ends within about that length, and so does a trickle.
 * @param moved returns the bytes transferred so far
 */
export function progressClock(clock: Pick<Clock, 'now' | 'sleep'>, moved: () => number): Pick<Clock, 'sleep'> {
  return {
    async sleep(ms, signal) {
      let left = ms
      do {
        const before = moved()
        const start = clock.now()
        const period = Math.min(left, ms / 2, MAX_PERIOD_MS)
        await clock.sleep(period, signal)
        const elapsed = Math.max(period, clock.now() - start)
        left = Math.min(ms, left - elapsed + (moved() - before) / LEAST_PROGRESS)
      } while (left >= 1)
    },
  }
}

/** Returns a `progressClock` for what one stream sends and receives. */
export const streamClock = (
  clock: Pick<Clock, 'now' | 'sleep'>,
  stream: { readonly bytesSent: number; readonly bytesReceived: number },
): Pick<Clock, 'sleep'> => progressClock(clock, () => stream.bytesSent + stream.bytesReceived)
