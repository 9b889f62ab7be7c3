import type { Clock } from '../../core/time/clock.ts'

/** Returns a clock whose waits never settle once the signal has fired, so that a killed peer's work does not go on. */
export function abortableClock(clock: Clock, dead: AbortSignal): Clock {
  return {
    now: () => clock.now(),
    date: () => clock.date(),
    turn: () => outlived(clock.turn(), dead),
    sleep: (ms, signal) => outlived(clock.sleep(ms, signal), dead),
  }
}

/** Settles as the promise does, unless the signal has fired by then. */
export function outlived<T>(promise: Promise<T>, dead: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    promise.then(
      value => dead.aborted || resolve(value),
      error => dead.aborted || reject(error),
    )
  })
}
