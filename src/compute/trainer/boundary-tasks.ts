/** Queues tasks for the boundary between two training steps. They run first in, first out, and never two at once. */
export class BoundaryTasks {
  readonly #queue: (() => Promise<void>)[] = []
  #draining: Promise<void> | undefined

  get isEmpty(): boolean {
    return this.#queue.length === 0
  }

  /** Queues a task, which runs when `drain` is called. The promise settles as the task does. */
  add<T>(task: () => T | Promise<T>): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      this.#queue.push(async () => {
        try {
          resolve(await task())
        } catch (error) {
          reject(error)
        }
      })
    })
  }

  /** Runs all tasks, and those that come meanwhile. */
  drain(): Promise<void> {
    this.#draining ??= this.#run()
    return this.#draining
  }

  async #run(): Promise<void> {
    await null // the assignment in `drain` must come before the one below
    for (let task = this.#queue.shift(); task; task = this.#queue.shift()) await task()
    // This happens in the same turn as the last check of the queue, so that a later `drain` starts a new loop.
    this.#draining = undefined
  }
}
