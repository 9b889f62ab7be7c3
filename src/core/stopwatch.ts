import type { Clock } from './clock.ts'

/**
 * Returns a function that gives the milliseconds since this call, including any that the machine slept. The monotonic
 * clock may stand still during sleep, but the date goes on.
 */
export function stopwatch(clock: Pick<Clock, 'now' | 'date'>): () => number {
  const [now, date] = [clock.now(), clock.date()]
  return () => Math.max(clock.now() - now, clock.date() - date)
}
