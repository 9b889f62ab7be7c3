import { abortable } from './deadline.ts'

/** Limits the number of concurrent tasks; the others wait in the order of their calls. With one place it is a lock. */
export class Semaphore {
  #free: number
  readonly #waiting = new Set<() => void>()

  /** @param places largest number of concurrent tasks */
  constructor(places: number) {
    this.#free = places
  }

  /**
   * Runs a task as soon as a place is free.
   * @throws the signal's reason, if it fires before the task begins
   */
  async run<T>(task: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    signal?.throwIfAborted()
    if (this.#free > 0) this.#free--
    else await this.#wait(signal)
    try {
      return await task()
    } finally {
      this.#leave()
    }
  }

  /**
   * Waits for a place and reserves it.
   * @returns a function that frees the place; call it once
   * @throws the signal's reason
   */
  async acquire(signal?: AbortSignal): Promise<() => void> {
    signal?.throwIfAborted()
    if (this.#free > 0) this.#free--
    else await this.#wait(signal)
    return () => this.#leave()
  }

  async #wait(signal?: AbortSignal): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#waiting.add(resolve)
    try {
      await (signal ? abortable(promise, signal) : promise)
    } catch (error) {
      if (!this.#waiting.delete(resolve)) this.#leave() // its turn had come
      throw error
    }
  }

  /** Passes the place to the next waiting task. */
  #leave(): void {
    const [next] = this.#waiting
    if (!next) this.#free++
    else {
      this.#waiting.delete(next)
      next()
    }
  }
}
