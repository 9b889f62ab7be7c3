import type { Clock } from './clock.ts'

/** A condition variable: tasks wait on it until another task announces a change. */
export class Condition {
  readonly #clock: Pick<Clock, 'sleep'>
  readonly #waiting = new Set<() => void>()

  constructor(clock: Pick<Clock, 'sleep'>) {
    this.#clock = clock
  }

  notifyAll(): void {
    for (const wake of this.#waiting) wake()
  }

  /** Resolves at the next notification, after `ms`, or when the signal fires. */
  async wait(ms: number, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return
    const alarm = new AbortController()
    const wake = (): void => alarm.abort('woken')
    this.#waiting.add(wake)
    signal.addEventListener('abort', wake)
    await this.#clock.sleep(ms, alarm.signal).catch(() => {}) // woken early
    signal.removeEventListener('abort', wake)
    this.#waiting.delete(wake)
  }
}
