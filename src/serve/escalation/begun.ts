import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'

export interface BegunInit {
  clock: Clock
  /** Milliseconds in which the first item must come. */
  ms: number
  what: string
}

/**
 * Starts a stream, and resolves to its items once the first has come. Later failures are thrown while they are read.
 * @param start opens the stream; its signal fires with the given one, and after the deadline
 * @throws MurmurError `TIMED_OUT`; the failure before the first item; the signal's reason
 */
export async function begun<T>(
  start: (signal: AbortSignal) => AsyncIterable<T>,
  { clock, ms, what }: BegunInit,
  signal: AbortSignal,
): Promise<AsyncIterable<T>> {
  const stop = new AbortController()
  signal.addEventListener('abort', () => stop.abort(signal.reason), { once: true, signal: stop.signal })
  const items = start(stop.signal)[Symbol.asyncIterator]()
  try {
    const first = await withDeadline(clock, ms, what, signal, () => items.next())
    return readOn(first, items)
  } catch (error) {
    stop.abort(error)
    throw error
  }
}

async function* readOn<T>(first: IteratorResult<T>, items: AsyncIterator<T>): AsyncGenerator<T> {
  try {
    for (let next = first; !next.done; next = await items.next()) yield next.value
  } finally {
    await items.return?.()
  }
}
