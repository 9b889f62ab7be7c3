/** A background task that never runs twice at a time: starts during a run are dropped. The task must not throw. */
export class SingleFlight<Arguments extends unknown[] = []> {
  readonly #task: (...given: Arguments) => Promise<void>
  #flight: Promise<void> | undefined

  constructor(task: (...given: Arguments) => Promise<void>) {
    this.#task = task
  }

  /** Runs the task, unless it is running. */
  start(...given: Arguments): void {
    this.#flight ??= this.#task(...given).finally(() => {
      this.#flight = undefined
    })
  }

  /** Resolves when the task is not running. */
  async idle(): Promise<void> {
    await this.#flight
  }
}
