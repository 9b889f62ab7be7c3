import { discard } from '../../core/debug-log.ts'
import { abortable } from '../../core/time/deadline.ts'

/**
 * Holds a user's training loop still between two steps, which is called a rest: for any number of readers (`hold`), or
 * for one task that may change its parameters (`during`).
 */
export class LoopRests {
  /** Asks the running loop to stop soon. Set only while it can be asked. */
  onWanted: (() => void) | undefined
  #isResting = false
  #waiting: (() => void) | undefined
  #task: Promise<unknown> | undefined
  #steps: Promise<unknown> | undefined
  readonly #holds = new Set<Promise<void>>()

  get isWanted(): boolean {
    return this.#waiting !== undefined || this.#holds.size > 0
  }

  /** Resolves when the steps under way have ended. No others begin until the returned function is called. */
  async hold(): Promise<() => void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#holds.add(promise)
    this.onWanted?.()
    await this.#steps
    await this.#task
    return () => {
      this.#holds.delete(promise)
      resolve()
    }
  }

  /**
   * Runs `steps` once nobody holds the loop. Also waits for those who hold it afterwards, since an averaging round
   * would change what they read.
   */
  async run(steps: () => Promise<void>, signal: AbortSignal): Promise<void> {
    await this.end()
    while (this.#holds.size > 0 && !signal.aborted) await this.#released(signal)
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#steps = promise
    try {
      await steps()
    } finally {
      this.onWanted = undefined
      resolve()
    }
    if (this.#holds.size > 0) await this.#released(signal)
  }

  async #released(signal: AbortSignal): Promise<void> {
    // This rejects only when the signal fires, which the caller sees for itself.
    await abortable(Promise.all(this.#holds), signal).catch(discard('waiting for a checkpoint'))
  }

  /**
   * Runs a task during the present or next rest.
   * @param signal ends the wait for a rest. A task that has begun is awaited
   */
  async during<T>(task: () => Promise<T>, signal: AbortSignal): Promise<T> {
    signal.throwIfAborted()
    const begun = Promise.withResolvers<{ result: Promise<T> }>()
    this.#waiting = () => {
      this.#waiting = undefined
      const result = task()
      this.#task = result.catch(() => {}) // The caller gets the error through `result`.
      begun.resolve({ result })
    }
    if (this.#isResting) this.#waiting()
    else this.onWanted?.()
    try {
      return await (await abortable(begun.promise, signal)).result
    } finally {
      this.#waiting = undefined
      await this.#task
    }
  }

  /** Begins a rest, and starts the waiting task. Call it when the loop has stopped, and waits to be run again. */
  begin(): void {
    this.#isResting = true
    this.#waiting?.()
  }

  /** Ends the rest. Resolves when the loop may train, or be given another model. */
  async end(): Promise<void> {
    this.#isResting = false
    await this.#task
  }
}
