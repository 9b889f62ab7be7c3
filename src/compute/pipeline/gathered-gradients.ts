import type { Clock } from '../../core/time/clock.ts'
import { abortable } from '../../core/time/deadline.ts'
import { allFinite, blend } from '../../core/vectors/vector.ts'
import type { ComputingQueue } from './computing-queue.ts'

/** The tolerance within which the shares of a step add up to 1. */
const ROUNDING = 1e-6

/**
 * Once this many steps' worth of gradients has gathered, a step stops waiting for a late micro-batch, whose gradient is
 * then dropped.
 */
const PATIENCE = 16

/** The sum of some micro-batches' shares of a step, and the sum of their losses weighted by those shares. */
interface Gathered {
  share: number
  loss: number
}

/** A micro-batch between its forward and its backward pass. */
export interface OpenPass {
  readonly share: number
  /** The number of steps that had ended before its forward pass. */
  readonly step: number
  /** Whether the open passes before it complete a step, so that its gradient will be one step stale. */
  readonly isAhead: boolean
}

interface GatheredGradientsComponents {
  clock: Pick<Clock, 'now'>
  /** The queue that computes the gradients. */
  queue: Pick<ComputingQueue, 'busyMs'>
  /** See `StageRow`. */
  collect?: (() => Promise<void>) | undefined
}

/**
 * Adds up the gradients of micro-batches at a stage or slice until there are enough for an optimizer step. No gradient
 * is ever more than one step stale: a step waits for all micro-batches whose forward pass came before the previous
 * step.
 */
export class GatheredGradients {
  /** The milliseconds of all steps so far in which there was nothing to compute. */
  waitedMs = 0
  readonly #c: GatheredGradientsComponents
  readonly #gradients: Float32Array
  /** The micro-batches that were added already, which a retry must not add again. */
  readonly #added = new RecentCalls()
  readonly #microBatches: number
  readonly #open = new Set<OpenPass>()
  #steps = 0
  #gathered: Gathered = { share: 0, loss: 0 }
  /**
   * The share of a batch that the current step still lacks. A step's surplus counts towards the next, so that steps
   * stay aligned with batches.
   */
  #lacking = 1
  #waiting: PromiseWithResolvers<Gathered> | undefined
  /** A failure that came while no step was waiting. It ends the next step. */
  #failure: { error: unknown } | undefined
  /** Pending while an optimizer reads the gradients. */
  #update = Promise.resolve()
  #endUpdate = () => {}

  /** @param microBatches see `ShardGraphInit` */
  constructor(components: GatheredGradientsComponents, gradients: Float32Array, microBatches = 1) {
    this.#microBatches = microBatches
    this.#c = components
    this.#gradients = gradients
  }

  get isWaiting(): boolean {
    return this.#waiting !== undefined
  }

  /**
   * Waits until at least a batch is gathered, turns the sum of the gradients into their mean, and returns the mean
   * loss. The gradients then stay unchanged until `updated` is called.
   * @throws the signal's reason; the error given to `fail`
   */
  async step(signal?: AbortSignal): Promise<number> {
    const gathered = await this.#gather(signal)
    await this.#c.collect?.().catch((error: unknown) => {
      this.updated() // otherwise passes would wait for ever
      throw error
    })
    blend(this.#gradients, 1 / (gathered.share * this.#microBatches), this.#gradients, 0)
    // Another peer's values can make the gradients overflow, which costs one step. A model that has diverged shows it
    // in its loss.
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

  /** Fails the step that is waiting, or else the next one. */
  fail(error: unknown): void {
    if (this.#waiting) this.#waiting.reject(error)
    else this.#failure = { error }
  }

  /** Clears the gradients and lets passes go on. Call it when the optimizer has finished with a `step`. */
  updated(): void {
    this.#gradients.fill(0)
    this.#endUpdate()
  }

  /**
   * Returns whether this micro-batch's gradients are to be added: true at the first call for an id, and false later.
   */
  claim(id: string): boolean {
    if (this.#added.has(id)) return false
    this.#added.add(id)
    return true
  }

  /**
   * Runs a computation that adds gradients, as soon as no optimizer reads them.
   * @param isCounted if false, the sums are restored afterwards
   */
  async add<T>(isCounted: boolean, compute: () => Promise<T>): Promise<T> {
    await this.#update
    const before = isCounted ? undefined : this.#gradients.slice()
    const result = await compute()
    if (before) this.#gradients.set(before)
    return result
  }

  /**
   * Runs a forward pass as soon as no optimizer changes the parameters. The caller must `close` the `OpenPass` that it
   * is given.
   */
  async open(share: number, forward: (pass: OpenPass) => Promise<void>): Promise<void> {
    await this.#update
    const before = this.#open.values().reduce((sum, pass) => sum + pass.share, 0)
    const pass = { share, step: this.#steps, isAhead: before >= this.#lacking - ROUNDING }
    if (share > 0) this.#open.add(pass)
    await forward(pass)
  }

  /** Returns whether steps have gone on without a pass, so that its gradient would be more than one step stale. */
  isTooLate({ step }: OpenPass): boolean {
    return this.#steps - step > 1
  }

  /** Stops waiting for a micro-batch that has been given up, or counted. */
  close(pass: OpenPass): void {
    if (this.#open.delete(pass)) this.#endStep()
  }

  /** Counts a micro-batch whose gradients have all been added. */
  count(loss: number, pass?: OpenPass): void {
    const share = pass?.share ?? 1 / this.#microBatches
    if (pass) this.#open.delete(pass)
    this.#gathered.share += share
    this.#gathered.loss += share * loss
    this.#lacking -= share
    this.#endStep()
  }

  /** Makes the next step wait for a whole batch, in addition to what has been gathered. */
  startAnew(): void {
    this.#lacking = 1
  }

  /** Gives the waiting step the gradients, if there are enough micro-batches. */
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

/** The number of ids that are remembered. A call is repeated within minutes or never. */
const MOST = 4096

/** Remembers the ids of the latest calls, so that a repeated call can be recognised. */
class RecentCalls {
  readonly #ids = new Set<string>()

  has(id: string): boolean {
    return this.#ids.has(id)
  }

  add(id: string): void {
    this.#ids.add(id)
    if (this.#ids.size <= MOST) return
    const [oldest] = this.#ids
    this.#ids.delete(oldest!)
  }
}
