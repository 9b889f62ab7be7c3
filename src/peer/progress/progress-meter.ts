import { lossWindow } from '../../core/math/loss-window.ts'

/** The number of steps over which the mean of the step time decays. */
const WINDOW = 20

/** Exponentially smoothed progress of a peer, as it reports it to the others. */
export class ProgressMeter {
  #steps = 0
  #losses = 0
  #loss = 0
  #wallMs = 0

  add(step: { loss: number; wallMs: number }): void {
    this.#steps++
    const share = 1 / Math.min(this.#steps, WINDOW)
    // A user's own loop may survive a batch whose loss is NaN.
    if (Number.isFinite(step.loss))
      this.#loss += (step.loss - this.#loss) / Math.min(++this.#losses, lossWindow(this.#losses))
    this.#wallMs += share * (step.wallMs - this.#wallMs)
  }

  /** The training loss, in nats per token; null before the first step. */
  get loss(): number | null {
    return this.#losses === 0 ? null : this.#loss
  }

  /** The milliseconds from one step's end to the next one's; 0 before the first step. */
  get wallMs(): number {
    return this.#wallMs
  }
}
