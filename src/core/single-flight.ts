/** A background task that never runs twice at a time: starts during a run are dropped. The task must not throw. */
export class SingleFlight {
  readonly #task: () => Promise<void>
  #flight: Promise<void> | undefined

  constructor(task: () => Promise<void>) {
    this.#task = task
  }

  /** Runs the task, or another in its place, unless one is running. */
  start(task: () => Promise<void> = this.#task): void {
    this.#flight ??= task().finally(() => {
      this.#flight = undefined
    })
  }

  /** Resolves when the task is not running. */
  async idle(): Promise<void> {
    await this.#flight
  }
}
