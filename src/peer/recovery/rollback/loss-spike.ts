import { median } from '../../../core/math/median.ts'
import { CLEARLY } from '../../../core/mesh/margins.ts'

/**
 * Numbers of steps. `recent`: in the median that ignores single bad batches. `usual`: over which the usual loss is
 * averaged, and before which it is unknown. `limit`: over which the limit may rise. `lasting`: after which a spike has
 * not passed by itself.
 */
const STEPS = { recent: 9, usual: 40, limit: 500, lasting: 20 }

/**
 * Before the usual loss is known, two steps in a row make a spike if both losses are clearly above the starting one,
 * and one is so many `times` it. Both must exceed it by `excess`, since a loss near zero can multiply and do no harm.
 */
const FIRST_STEPS = { times: 3.5, excess: 1 }

/**
 * A spike exceeds the usual loss by all of these: so many standard deviations, a share of the usual loss, and that share
 * of how far the loss has fallen so far.
 */
const RISE = { deviations: 4, share: 0.5 }

/** A loss has fallen once it is this share below the first loss, and a spike is over this share below the limit. */
const MARGIN = 0.2

const hasMultiplied = (losses: readonly number[], first: number): boolean =>
  Math.max(...losses) > FIRST_STEPS.times * first &&
  Math.min(...losses) > Math.max(CLEARLY * first, first + FIRST_STEPS.excess)

/** Tells from a site's training losses whether the model has suddenly lost much of what it had learned. */
export class LossSpike {
  /** Whether the loss is in a spike. */
  holds = false
  /** Whether that spike began in the first steps, and has left the model worse than it was at the start. */
  isFromStart = false
  #recent: number[] = []
  #steps = 0
  #first = 0
  #heldSteps = 0
  #highest = -Infinity
  #count = 0
  #mean = 0
  #variance = 0
  #limit = Infinity

  get hasLasted(): boolean {
    return this.#heldSteps >= STEPS.lasting
  }

  /** Learns the usual loss anew, because the model has changed for a harmless reason. */
  forgetUsual(): void {
    this.#count = 0
    this.#limit = Infinity
  }

  /**
   * Takes the training loss of one step.
   * @param start the loss of the run's starting model, which a restarted site has not seen in this session
   */
  add(loss: number, start = -Infinity): void {
    if (!Number.isFinite(loss)) return
    if (this.#steps++ === 0) this.#first = loss
    const held = this.holds
    const first = Math.max(this.#first, start)
    const isEarly = this.#steps < STEPS.usual + STEPS.recent
    this.#recent.push(loss)
    if (!held && isEarly && hasMultiplied(this.#recent.slice(-2), first)) {
      this.holds = this.isFromStart = true
      this.#recent = [loss]
    } else if (this.#recent.length > STEPS.recent) {
      // Only losses that have left the median count as usual, or a spike would hide itself.
      const earlier = this.#recent.shift()!
      if (!held) this.#learn(earlier, start)
      const limit = this.isFromStart ? first + RISE.share * Math.abs(first) : this.#limit
      this.holds = median(this.#recent) > limit - (held ? MARGIN * Math.abs(limit) : 0)
    }
    this.#heldSteps = this.holds ? this.#heldSteps + 1 : 0
    if (!held || this.holds) return
    this.#recent = []
    this.isFromStart = false
  }

  /** Updates the usual loss, its variance, and the limit above which a loss is a spike. */
  #learn(loss: number, start: number): void {
    // The steep fall of the first steps is no noise, so it is soon forgotten.
    const share = 1 / Math.min(STEPS.usual, 1 + this.#count++ / 8)
    const distance = loss - this.#mean
    this.#mean += share * distance
    this.#variance = (1 - share) * (this.#variance + share * distance ** 2)
    this.#highest = Math.max(this.#highest, this.#mean, start)
    if (this.#count < STEPS.usual) return
    const rise = Math.max(
      RISE.deviations * Math.sqrt(this.#variance),
      RISE.share * Math.abs(this.#mean),
      RISE.share * (this.#highest - this.#mean),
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
  return step > since && fall > MARGIN * Math.abs(first) && latest > first - (1 - RISE.share) * fall
}
