import type { Clock } from '../../core/time/clock.ts'

/** Yields the source's items, and `undefined` whenever none has come for `ms`, so that a sender can show life. */
export async function* withSignsOfLife<T>(
  source: AsyncIterable<T>,
  clock: Pick<Clock, 'sleep'>,
  ms: number,
): AsyncGenerator<T | undefined> {
  const items = source[Symbol.asyncIterator]()
  try {
    for (;;) {
      const next = items.next()
      while (!(await settles(next, clock, ms))) yield undefined
      const { done, value } = await next
      if (done) return
      yield value
    }
  } finally {
    await items.return?.()
  }
}

/** Whether a promise settles before the time is over. */
async function settles(promise: Promise<unknown>, clock: Pick<Clock, 'sleep'>, ms: number): Promise<boolean> {
  const settled = new AbortController()
  const both = [promise, clock.sleep(ms, settled.signal).then(() => TOO_LATE)]
  try {
    return (await Promise.race(both)) !== TOO_LATE
  } catch {
    return true // Whoever awaits the promise gets the error.
  } finally {
    settled.abort(TOO_LATE)
  }
}

const TOO_LATE = Symbol('too late')
