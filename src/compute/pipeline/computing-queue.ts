import type { Clock } from '../../core/time/clock.ts'

/** The kinds of passes, the most urgent first: a backward pass frees memory, and lets another peer go on. */
const passes = ['head', 'backward', 'forward'] as const
type Pass = (typeof passes)[number]
export type Computation = Pass | 'update'

/** Runs one computation, and may make it take virtual time. */
export type Compute = <T>(kind: Computation, task: () => Promise<T>) => Promise<T>

/**
 * Runs the passes of a stage or slice one at a time, the most urgent one first. Messages can arrive between two of
 * them.
 */
export class ComputingQueue {
  /** Milliseconds of computing so far. */
  busyMs = 0
  readonly #clock: Pick<Clock, 'now' | 'turn'>
  readonly #compute: Compute
  readonly #waiting = new Map<Pass, (() => Promise<void>)[]>(passes.map(pass => [pass, []]))
  #isRunning = false

  constructor(clock: Pick<Clock, 'now' | 'turn'>, compute: Compute) {
    this.#clock = clock
    this.#compute = compute
  }

  /** Runs a computation at once, without queueing it, and counts its time. */
  async compute<T>(kind: Computation, task: () => Promise<T>): Promise<T> {
    const start = this.#clock.now()
    const result = await this.#compute(kind, task)
    this.busyMs += this.#clock.now() - start
    return result
  }

  run<T>(pass: Pass, task: () => Promise<T>): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>()
    this.#waiting.get(pass)!.push(() => this.compute(pass, task).then(resolve, reject))
    if (!this.#isRunning) void this.#work()
    return promise
  }

  async #work(): Promise<void> {
    this.#isRunning = true
    for (let next = this.#next(); next; next = this.#next()) {
      await next()
      await this.#clock.turn()
    }
    this.#isRunning = false
  }

  #next(): (() => Promise<void>) | undefined {
    return this.#waiting
      .values()
      .find(tasks => tasks.length > 0)
      ?.shift()
  }
}
