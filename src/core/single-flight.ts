/** A background task that never runs twice at a time: starts during a run are dropped. The task must not throw. */
export class SingleFlight {
  readonly #task: () => Promise<void>
  #flight: Promise<void> | undefined
  #isOwed = false

  constructor(task: () => Promise<void>) {
    this.#task = task
  }

  /** Runs the task, or another in its place, unless one is running. The task itself then follows such another. */
  start(task: () => Promise<void> = this.#task): void {
    if (task === this.#task) this.#isOwed = true
    this.#flight ??= (task === this.#task ? task() : this.#substitute(task)).finally(() => {
      this.#flight = undefined
    })
  }

  async #substitute(other: () => Promise<void>): Promise<void> {
    this.#isOwed = false
    await other()
    if (this.#isOwed) await this.#task()
  }

  /** Resolves when the task is not running. */
  async idle(): Promise<void> {
    await this.#flight
  }
}
