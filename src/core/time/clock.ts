import { nextTurn } from './next-turn.ts'

/**
 * Returns a function that gives the milliseconds since this call, including any that the machine slept. The monotonic
 * clock may stand still during sleep, but the date goes on.
 */
export function stopwatch(clock: Pick<Clock, 'now' | 'date'>): () => number {
  const now = clock.now()
  const date = clock.date()
  return () => Math.max(clock.now() - now, clock.date() - date)
}

/** Source of time, in milliseconds: real in a mesh, virtual in a simulation. */
export interface Clock {
  /** Milliseconds since an arbitrary origin; never runs backwards. */
  now(): number
  /** Milliseconds since the Unix epoch, for records and heartbeats, and to notice that the machine slept. */
  date(): number
  /**
   * Resolves after `ms`; rejects with the signal's reason when it fires. With `ref: false` the wait does not prevent
   * the process from exiting.
   */
  sleep(ms: number, signal?: AbortSignal, options?: { ref?: boolean }): Promise<void>
  /** Yields to other tasks of this thread. Takes no virtual time. */
  turn(): Promise<void>
}

export const systemClock: Clock = {
  now: () => performance.now(),
  date: () => Date.now(),
  sleep,
  turn: () => nextTurn(),
}

async function sleep(ms: number, signal?: AbortSignal, options?: { ref?: boolean }): Promise<void> {
  signal?.throwIfAborted()
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  // Node prints a warning for a negative delay, which a deadline that has just passed gives.
  const timer = setTimeout(resolve, Math.max(0, ms))
  if (options?.ref === false) timer.unref?.() // a number in browsers
  const stop = () => reject(signal?.reason)
  signal?.addEventListener('abort', stop, { once: true })
  try {
    await promise
  } finally {
    signal?.removeEventListener('abort', stop)
    clearTimeout(timer)
  }
}

/** A clock that can also run a task at a given time. */
export interface Timer extends Pick<Clock, 'now' | 'sleep'> {
  /** Runs `task` when `now()` reaches `at`. Returns a function that cancels the task. */
  schedule(at: number, task: () => void): () => void
}

export const systemTimer: Timer = {
  ...systemClock,
  schedule: (at, task) => {
    if (at === Infinity) return () => {}
    const timer = setTimeout(task, Math.max(0, at - performance.now()))
    return () => clearTimeout(timer)
  },
}
