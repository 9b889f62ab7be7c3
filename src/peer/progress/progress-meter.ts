/** Steps over which the averages decay. */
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
    if (Number.isFinite(step.loss)) this.#loss += (1 / Math.min(++this.#losses, WINDOW)) * (step.loss - this.#loss)
    this.#wallMs += share * (step.wallMs - this.#wallMs)
  }

  /** Training loss, nats per token; null before the first step. */
  get loss(): number | null {
    return this.#losses === 0 ? null : this.#loss
  }

  /** Milliseconds from one step's end to the next one's; 0 before the first step. */
  get wallMs(): number {
    return this.#wallMs
  }
}
