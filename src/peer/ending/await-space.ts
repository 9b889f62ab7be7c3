import { isErrorCode, type MurmurError } from '../../core/errors.ts'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'

/**
 * The pause between two attempts, which doubles from the first value to the last. Each attempt fills whatever space
 * there is for a moment, so they should be rare.
 */
const RETRY_MS = { first: 1000, last: 30_000 }

/** The longest wait for space, which outlasts a weekend. */
const MOST_DAYS = 4

const isFull = (error: unknown): error is MurmurError =>
  isErrorCode(error, 'STORAGE_FAILED') && (error.details.cause === 'ENOSPC' || error.details.cause === 'EDQUOT')

/**
 * Saves a model that exists only in memory, again and again while the disk is full. The signal leads to one last attempt.
 * @throws whatever the last attempt throws
 */
export async function saveWhenThereIsSpace(
  { clock, telemetry }: { clock: Pick<Clock, 'now' | 'sleep'>; telemetry: Telemetry },
  save: () => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const end = clock.now() + MOST_DAYS * 24 * 3600 * 1000
  for (let ms = RETRY_MS.first; ; ms = Math.min(2 * ms, RETRY_MS.last)) {
    try {
      return await save()
    } catch (error) {
      if (!isFull(error) || signal.aborted || clock.now() > end) throw error
      const message = `There is no space for ${error.details.path}. The model stays in memory for up to ${MOST_DAYS} days, and is saved once you free some. Stopping this process loses it`
      if (ms === RETRY_MS.first) warn(telemetry, 'waiting-for-space', message)
    }
    // The sleep rejects only when the signal fires, which leads to one last attempt.
    await clock.sleep(ms, signal).catch(() => {})
  }
}
