import type { Clock } from '../../core/clock.ts'

/** The milliseconds of work that must have been seen before there is an estimate. */
const LEAST_MS = 2000

/**
 * Estimates a task's remaining milliseconds from the share that is done. The pace counts from the first call, because the work before it
 * includes loading and warming up. There is no estimate until that pace is known.
 */
export function timeLeft(clock: Pick<Clock, 'now'>): (done: number) => number | undefined {
  let first: { time: number; done: number } | undefined
  return done => {
    first ??= { time: clock.now(), done }
    const elapsed = clock.now() - first.time
    return elapsed >= LEAST_MS && done > first.done ? (elapsed * (1 - done)) / (done - first.done) : undefined
  }
}
