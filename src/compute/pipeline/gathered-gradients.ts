import { abortable } from '../../core/abortable.ts'
import type { Clock } from '../../core/clock.ts'
import { allFinite, blend } from '../../core/vector.ts'
import type { ComputingQueue } from './computing-queue.ts'
import { RecentCalls } from './recent-calls.ts'

/** A step that waits for its micro-batches. */
interface Waiting {
  micro: number
  gathered: PromiseWithResolvers<{ micro: number; loss: number }>
}

interface GatheredGradientsComponents {
  clock: Pick<Clock, 'now'>
  /** Computes them. */
  queue: Pick<ComputingQueue, 'busyMs'>
  /** See `StageRow`. */
  collect?: (() => Promise<void>) | undefined
}

/** The gradients of micro-batches, added up until there are enough of them for a step. */
export class GatheredGradients {
  /** Milliseconds of all steps so far in which there was nothing to compute. */
  waitedMs = 0
  readonly #c: GatheredGradientsComponents
  readonly #gradients: Float32Array
  /** Micro-batches that were added already: another attempt must not add them again. */
  readonly #added = new RecentCalls()
  /** Their number since the last step, and the sum of their losses. */
  #gathered = { micro: 0, loss: 0 }
  #waiting: Waiting | undefined
  /** Came while no step waited: it ends the next one. */
  #failure: { error: unknown } | undefined
  /** Pending while an optimizer reads the gradients. */
  #update = Promise.resolve()
  #endUpdate = () => {}

  constructor(components: GatheredGradientsComponents, gradients: Float32Array) {
    this.#c = components
    this.#gradients = gradients
  }

  get isWaiting(): boolean {
    return this.#waiting !== undefined
  }

  /**
   * Resolves with the mean loss of at least `micro` micro-batches, when the gradients hold their mean. They stay so until `updated`.
   * @throws the signal's reason; the error given to `fail`
   */
  async step(micro: number, signal?: AbortSignal): Promise<number> {
    const gathered = await this.#gather(micro, signal)
    await this.#c.collect?.().catch((error: unknown) => {
      this.updated() // or passes would wait for ever
      throw error
    })
    blend(this.#gradients, 1 / gathered.micro, this.#gradients, 0)
    // Values of another peer can make them overflow, which costs a step. A model that has diverged shows it in its loss.
    if (!allFinite(this.#gradients)) this.#gradients.fill(0)
    return gathered.loss / gathered.micro
  }

  async #gather(micro: number, signal: AbortSignal | undefined): Promise<{ micro: number; loss: number }> {
    const failure = this.#failure
    this.#failure = undefined
    if (failure) throw failure.error
    const { clock, queue } = this.#c
    const [start, busyBefore] = [clock.now(), queue.busyMs]
    const waiting: Waiting = { micro, gathered: Promise.withResolvers() }
    this.#waiting = waiting
    this.#endStep()
    try {
      return await (signal ? abortable(waiting.gathered.promise, signal) : waiting.gathered.promise)
    } finally {
      this.#waiting = undefined
      this.waitedMs += Math.max(0, clock.now() - start - (queue.busyMs - busyBefore))
    }
  }

  /** Ends the step that waits, or else the next one. */
  fail(error: unknown): void {
    if (this.#waiting) this.#waiting.gathered.reject(error)
    else this.#failure = { error }
  }

  updated(): void {
    this.#gradients.fill(0)
    this.#endUpdate()
  }

  /** Whether the gradients of this micro-batch are to be added now; never again afterwards. */
  claim(id: string): boolean {
    if (this.#added.has(id)) return false
    this.#added.add(id)
    return true
  }

  /** Runs what adds gradients, as soon as no optimizer reads them. @param isCounted false leaves the sums as they were */
  async add<T>(isCounted: boolean, compute: () => Promise<T>): Promise<T> {
    await this.#update
    const before = isCounted ? undefined : this.#gradients.slice()
    const result = await compute()
    if (before) this.#gradients.set(before)
    return result
  }

  /** A micro-batch is complete. */
  count(loss: number): void {
    this.#gathered.micro++
    this.#gathered.loss += loss
    this.#endStep()
  }

  /** Gives the step under way the gradients, if there are enough micro-batches. */
  #endStep(): void {
    const { micro, loss } = this.#gathered
    if (!this.#waiting || micro < this.#waiting.micro) return
    this.#gathered = { micro: 0, loss: 0 }
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#update = promise
    this.#endUpdate = resolve
    this.#waiting.gathered.resolve({ micro, loss })
    this.#waiting = undefined
  }
}
