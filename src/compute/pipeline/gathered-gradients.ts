import { abortable } from '../../core/abortable.ts'
import type { Clock } from '../../core/clock.ts'
import { allFinite, blend } from '../../core/vector.ts'
import type { ComputingQueue } from './computing-queue.ts'
import { RecentCalls } from './recent-calls.ts'

/** Shares of a step add up to 1 within this. */
const ROUNDING = 1e-6

/** Steps' worth of gradients after which a step no longer waits for a late micro-batch, which then counts for nothing. */
const PATIENCE = 16

/** The sum of some micro-batches' shares of a step, and the sum of their losses weighted by those shares. */
interface Gathered {
  share: number
  loss: number
}

/** A micro-batch between its forward and its backward pass. */
export interface OpenPass {
  readonly share: number
  /** Steps that had ended before its forward pass. */
  readonly step: number
  /** Whether those before it complete a step, so that its gradient will be one step stale. */
  readonly isAhead: boolean
}

interface GatheredGradientsComponents {
  clock: Pick<Clock, 'now'>
  /** Computes them. */
  queue: Pick<ComputingQueue, 'busyMs'>
  /** See `StageRow`. */
  collect?: (() => Promise<void>) | undefined
}

/**
 * The gradients of micro-batches, added up until there are enough of them for a step. None is ever more than one step stale: a step waits
 * for all whose forward pass came before the previous one.
 */
export class GatheredGradients {
  /** Milliseconds of all steps so far in which there was nothing to compute. */
  waitedMs = 0
  readonly #c: GatheredGradientsComponents
  readonly #gradients: Float32Array
  /** Micro-batches that were added already: another attempt must not add them again. */
  readonly #added = new RecentCalls()
  readonly #microBatches: number
  readonly #open = new Set<OpenPass>()
  #steps = 0
  #gathered: Gathered = { share: 0, loss: 0 }
  /** The share that the step under way still lacks. What a step has too much counts towards the next, so that steps keep to batches. */
  #lacking = 1
  #waiting: PromiseWithResolvers<Gathered> | undefined
  /** Came while no step waited: it ends the next one. */
  #failure: { error: unknown } | undefined
  /** Pending while an optimizer reads the gradients. */
  #update = Promise.resolve()
  #endUpdate = () => {}

  /** @param microBatches see `PartGraphInit` */
  constructor(components: GatheredGradientsComponents, gradients: Float32Array, microBatches = 1) {
    this.#microBatches = microBatches
    this.#c = components
    this.#gradients = gradients
  }

  get isWaiting(): boolean {
    return this.#waiting !== undefined
  }

  /**
   * Resolves with the mean loss of at least a batch, when the gradients hold their mean. They stay so until `updated`.
   * @throws the signal's reason; the error given to `fail`
   */
  async step(signal?: AbortSignal): Promise<number> {
    const gathered = await this.#gather(signal)
    await this.#c.collect?.().catch((error: unknown) => {
      this.updated() // or passes would wait for ever
      throw error
    })
    blend(this.#gradients, 1 / (gathered.share * this.#microBatches), this.#gradients, 0)
    // Values of another peer can make them overflow, which costs a step. A model that has diverged shows it in its loss.
    if (!allFinite(this.#gradients)) this.#gradients.fill(0)
    return gathered.loss / gathered.share
  }

  async #gather(signal: AbortSignal | undefined): Promise<Gathered> {
    const failure = this.#failure
    this.#failure = undefined
    if (failure) throw failure.error
    const { clock, queue } = this.#c
    const [start, busyBefore] = [clock.now(), queue.busyMs]
    const waiting = Promise.withResolvers<Gathered>()
    this.#waiting = waiting
    this.#endStep()
    try {
      return await (signal ? abortable(waiting.promise, signal) : waiting.promise)
    } catch (error) {
      this.#endUpdate() // the step may have ended just as the signal fired
      throw error
    } finally {
      this.#waiting = undefined
      this.waitedMs += Math.max(0, clock.now() - start - (queue.busyMs - busyBefore))
    }
  }

  /** Ends the step that waits, or else the next one. */
  fail(error: unknown): void {
    if (this.#waiting) this.#waiting.reject(error)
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

  /** Runs a forward pass as soon as no optimizer changes the parameters. The caller must `close` what it is given. */
  async open(share: number, forward: (pass: OpenPass) => Promise<void>): Promise<void> {
    await this.#update
    const before = this.#open.values().reduce((sum, pass) => sum + pass.share, 0)
    const pass = { share, step: this.#steps, isAhead: before >= this.#lacking - ROUNDING }
    if (share > 0) this.#open.add(pass)
    await forward(pass)
  }

  /** Whether steps have gone on without it. */
  isTooLate({ step }: OpenPass): boolean {
    return this.#steps - step > 1
  }

  /** A micro-batch has been given up, or counted. */
  close(pass: OpenPass): void {
    if (this.#open.delete(pass)) this.#endStep()
  }

  /** A micro-batch is complete. */
  count(loss: number, pass?: OpenPass): void {
    const share = pass?.share ?? 1 / this.#microBatches
    if (pass) this.#open.delete(pass)
    this.#gathered.share += share
    this.#gathered.loss += share * loss
    this.#lacking -= share
    this.#endStep()
  }

  /** The next step takes a whole batch, besides what has been gathered. */
  startAnew(): void {
    this.#lacking = 1
  }

  /** Gives the step under way the gradients, if there are enough micro-batches. */
  #endStep(): void {
    const gathered = this.#gathered
    if (!this.#waiting || this.#lacking > ROUNDING) return
    if (gathered.share < PATIENCE && this.#open.values().some(({ step }) => step === this.#steps - 1)) return
    const surplus = (ROUNDING - this.#lacking) % 1
    this.#lacking = surplus < 2 * ROUNDING ? 1 : 1 - surplus + ROUNDING
    this.#gathered = { share: 0, loss: 0 }
    this.#steps++
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#update = promise
    this.#endUpdate = resolve
    this.#waiting.resolve(gathered)
    this.#waiting = undefined
  }
}
