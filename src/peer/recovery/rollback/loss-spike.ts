import { median } from '../../../core/math/median.ts'

/**
 * Numbers of steps. `recent`: in the median that ignores single bad batches. `least`: before the usual loss is known.
 * `usual`: over which the usual loss is averaged. `limit`: over which the limit may rise.
 */
const STEPS = { recent: 9, least: 40, usual: 50, limit: 500 }

/**
 * A spike exceeds the usual loss by all of these: so many standard deviations, a share of the usual loss, and a share
 * of how far the loss has fallen so far.
 */
const RISE = { deviations: 4, ofUsual: 0.5, ofFall: 0.5 }

/** A loss has fallen once it is this share below the first loss, and a spike is over this share below the limit. */
const MARGIN = 0.2

/** Tells from a site's training losses whether the model has suddenly lost much of what it had learned. */
export class LossSpike {
  /** Whether the loss is in a spike. */
  holds = false
  readonly #recent: number[] = []
  #highest = -Infinity
  #count = 0
  #mean = 0
  #variance = 0
  #limit = Infinity

  /**
   * Takes the training loss of one step.
   * @param start the loss of the run's starting model, which a restarted site has not seen in this session
   */
  add(loss: number, start = -Infinity): void {
    if (!Number.isFinite(loss) || this.#recent.push(loss) <= STEPS.recent) return
    // Only losses that have left the median count as usual, or a spike would hide itself.
    const earlier = this.#recent.shift()!
    if (!this.holds) this.#learn(earlier, start)
    const held = this.holds
    this.holds = median(this.#recent) > this.#limit - (held ? MARGIN * Math.abs(this.#limit) : 0)
    if (held && !this.holds) this.#recent.length = 0
  }

  /** Updates the usual loss, its variance, and the limit above which a loss is a spike. */
  #learn(loss: number, start: number): void {
    // The steep fall of the first steps is no noise, so it is soon forgotten.
    const share = 1 / Math.min(STEPS.usual, 1 + this.#count++ / 8)
    const distance = loss - this.#mean
    this.#mean += share * distance
    this.#variance = (1 - share) * (this.#variance + share * distance ** 2)
    this.#highest = Math.max(this.#highest, this.#mean, start)
    if (this.#count < STEPS.least) return
    const rise = Math.max(
      RISE.deviations * Math.sqrt(this.#variance),
      RISE.ofUsual * Math.abs(this.#mean),
      RISE.ofFall * (this.#highest - this.#mean),
    )
    // The limit rises slowly, or a loss that climbs for a hundred steps would take it along.
    const limit = this.#mean + rise
    this.#limit = limit < this.#limit ? limit : this.#limit + (limit - this.#limit) / STEPS.limit
  }
}

/**
 * Whether the validation loss confirms a spike: it had fallen, and a validation after step `since` shows that much of
 * that fall is undone.
 */
export function confirmsSpike(curve: readonly (readonly [step: number, loss: number])[], since: number): boolean {
  if (curve.length === 0) return false
  const [[, first], [step, latest]] = [curve[0]!, curve.at(-1)!]
  const fall = first - Math.min(...curve.map(([, loss]) => loss))
  return step > since && fall > MARGIN * Math.abs(first) && latest > first - (1 - RISE.ofFall) * fall
}
