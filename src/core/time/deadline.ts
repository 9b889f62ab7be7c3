import { MurmurError } from '../errors.ts'
import type { Clock } from './clock.ts'

/** Settles as `promise` does, or rejects with the signal's reason if the signal fires first. Removes its listener. */
export function abortable<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  if (signal.aborted) {
    promise.catch(() => {}) // its result is no longer needed
    return Promise.reject(signal.reason)
  }
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason)
    signal.addEventListener('abort', onAbort, { once: true })
    promise.then(
      value => {
        signal.removeEventListener('abort', onAbort)
        resolve(value)
      },
      error => {
        signal.removeEventListener('abort', onAbort)
        reject(error)
      },
    )
  })
}

/**
 * Runs `task` with a signal that fires after `ms` on `clock` or when `parent` fires. Every wait in this project uses a
 * deadline or a signal that has one, so none can last forever.
 * @throws MurmurError `TIMED_OUT` when the deadline passed first; the parent's reason when that fired first.
 */
export async function withDeadline<T>(
  clock: Pick<Clock, 'sleep'>,
  ms: number,
  what: string,
  parent: AbortSignal | undefined,
  task: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  parent?.throwIfAborted()
  const deadline = new AbortController()
  const finished = new AbortController()
  // The rejection makes the deadline hold also for a task that ignores its signal.
  const expired = Promise.withResolvers<never>()
  expired.promise.catch(() => {}) // The task may have ended first.
  const expire = (reason: unknown): void => {
    deadline.abort(reason)
    expired.reject(reason)
  }
  // Node would hold a signal from `AbortSignal.any`, and whatever the task left listening to it, until the parent
  // fires.
  const follow = () => expire(parent?.reason)
  parent?.addEventListener('abort', follow, { once: true })
  clock.sleep(ms, finished.signal).then(
    () => expire(new MurmurError({ code: 'TIMED_OUT', message: `Timed out after ${ms} ms: ${what}` })),
    () => {}, // the task finished first
  )
  try {
    return await Promise.race([task(deadline.signal), expired.promise])
  } finally {
    parent?.removeEventListener('abort', follow)
    finished.abort(FINISHED)
  }
}

/**
 * Works like `withDeadline`, but settles only when the task has ended. Use it for tasks that borrow memory, so that
 * they never write into a buffer that its owner has released.
 */
export async function settledDeadline<T>(
  clock: Pick<Clock, 'sleep'>,
  ms: number,
  what: string,
  parent: AbortSignal | undefined,
  task: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  let running: Promise<T> | undefined
  try {
    return await withDeadline(clock, ms, what, parent, signal => {
      running = task(signal)
      return running
    })
  } catch (error) {
    await running?.catch(() => {}) // its own failure, or the same one again
    throw error
  }
}

/**
 * The reason with which a deadline's timer is cancelled. The exception that `abort` creates by default costs more than
 * the rest of a deadline.
 */
const FINISHED = 'finished'
