import { median } from '../../../core/math/median.ts'
import { ProgressMeter } from '../../progress/progress-meter.ts'

/** A high loss is `times` the others', and at least `excess` nats above it: docs/internals/thresholds.md. */
const HIGH = { times: 1.75, excess: 0.3 }

/** A loss has stalled if the others' fell by the factor `others`, and it made at most `share` of that, in logarithms. */
const FALL = { others: 1.6, share: 1 / 3 }

/** Losses are compared after `steps` steps, and later after this `share` of the steps so far, so few are remembered. */
const EVERY = { steps: 10, share: 1 / 16 }

/** The model learns a minority's classes last, so no site is judged before this `share` of the run or these `steps`. */
const EARLIEST = { share: 0.2, steps: 1000 }

/** Beside a single site, a high loss may only mean that the other has an easy task. */
const FEWEST_OTHERS = 2

/**
 * Finds that the common model does not learn this site's data, while it learns the others'. The training loss shows
 * that better than a validation, which also suffers from a slow link. The site's lowest loss counts, since data that
 * the model has fitted once is not wrong.
 */
export class StalledLoss {
  holds = false
  readonly #meter = new ProgressMeter()
  readonly #earlier: { own: number; others: number }[] = []
  #lowest = Infinity
  #steps = 0
  #dueAt = EVERY.steps

  /**
   * Call it after each step.
   * @param done the share of the run that is over; 0 if it has no known end
   * @param othersLosses returns the other sites' smoothed training losses
   */
  add(loss: number, done: number, othersLosses: () => number[]): void {
    this.#meter.add({ loss, wallMs: 0 })
    if (++this.#steps < this.#dueAt) return
    this.#dueAt += Math.max(EVERY.steps, EVERY.share * this.#steps)
    const own = Math.min(this.#lowest, this.#meter.loss ?? Infinity)
    this.#lowest = own
    const losses = othersLosses()
    // This is the upper median, so that of two other sites both must do better.
    const others = median(losses)
    // Ratios say nothing about a loss that can be negative.
    if (losses.length < FEWEST_OTHERS || !(others > 0 && own > 0 && own < Infinity)) return
    const isHigh = own > Math.max(HIGH.times * others, others + HIGH.excess)
    const hasStalled = this.#earlier.some(
      then => then.others / others >= FALL.others && then.own / own <= (then.others / others) ** FALL.share,
    )
    this.#earlier.push({ own, others })
    this.holds = isHigh && (this.holds || (hasStalled && (done >= EARLIEST.share || this.#steps >= EARLIEST.steps)))
  }
}
