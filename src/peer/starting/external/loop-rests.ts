import { abortable } from '../../../core/abortable.ts'

/** Gives one task at a time a user's loop that stands still between two steps, and keeps it there. */
export class LoopRests {
  /** Set while the running loop can be asked to stop soon. */
  onWanted: (() => void) | undefined
  #isResting = false
  #waiting: (() => void) | undefined
  #task: Promise<unknown> | undefined

  get isWanted(): boolean {
    return this.#waiting !== undefined
  }

  /** @param signal ends the wait for a rest. A task that has begun is awaited */
  async during<T>(task: () => Promise<T>, signal: AbortSignal): Promise<T> {
    signal.throwIfAborted()
    const begun = Promise.withResolvers<{ result: Promise<T> }>()
    this.#waiting = () => {
      this.#waiting = undefined
      const result = task()
      this.#task = result.catch(() => {})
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

  /** The loop has stopped, and waits to be run again. */
  begin(): void {
    this.#isResting = true
    this.#waiting?.()
  }

  /** Resolves when the loop may train, or be given another model. */
  async end(): Promise<void> {
    this.#isResting = false
    await this.#task
  }
}
