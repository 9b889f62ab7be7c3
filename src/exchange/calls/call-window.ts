/** How a call has ended. One that its caller gave up says nothing about link or host, and has `neither`. */
export type CallOutcome = 'succeeded' | 'failed' | 'neither'

/** One call's place in a `CallWindow`. */
export interface WindowPlace {
  leave(outcome: CallOutcome): void
}

/**
 * Limits the calls that a site has in flight, as TCP's congestion window does. There is no limit until a call fails.
 * Then it halves, and grows by one with each window of calls that succeed. So retries cannot keep a slow link full.
 */
export class CallWindow {
  #limit = Infinity
  #open = 0
  /** The number of times that the limit was halved. Calls that fail together halve it once. */
  #reductions = 0
  readonly #waiting = new Set<() => void>()

  /**
   * Waits for a place, in the order of asking.
   * @throws the signal's reason
   */
  async enter(signal: AbortSignal): Promise<WindowPlace> {
    signal.throwIfAborted()
    const { promise, resolve, reject } = Promise.withResolvers<WindowPlace>()
    const admit = (): void => resolve(this.#take())
    const cancel = (): void => {
      if (this.#waiting.delete(admit)) reject(signal.reason)
    }
    signal.addEventListener('abort', cancel, { once: true })
    this.#waiting.add(admit)
    this.#admit()
    return await promise.finally(() => signal.removeEventListener('abort', cancel))
  }

  #take(): WindowPlace {
    const reductions = this.#reductions
    this.#open++
    return {
      leave: outcome => {
        if (outcome === 'succeeded') this.#limit += 1 / this.#limit
        if (outcome === 'failed' && reductions === this.#reductions) {
          this.#limit = Math.max(1, Math.min(this.#limit, this.#open) / 2)
          this.#reductions++
        }
        this.#open--
        this.#admit()
      },
    }
  }

  #admit(): void {
    for (const admit of this.#waiting) {
      if (this.#open + 1 > this.#limit) return
      this.#waiting.delete(admit)
      admit()
    }
  }
}
