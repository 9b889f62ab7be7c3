import { median } from '../../../core/math/median.ts'
import { isClearlyHigher } from '../../../run/records/best-scores.ts'

/**
 * Numbers of validations: `high` in a row must be high, `least` are needed to tell the noise, `most` are remembered.
 */
const POINTS = { high: 3, least: 6, most: 64 }

/** Chance has more tries in a long run, so at least this share of the remembered validations must be high. */
const HIGH_SHARE = 1 / 8

/** The rise must exceed this many standard deviations of the noise. */
const DEVIATIONS = 4

/** Turns the median size of second differences into the standard deviation of independent normal noise. */
const TO_DEVIATION = 1.4826 / Math.sqrt(6)

/** A loss has fallen if it is lower by this share. */
const FALL = 0.05

const hasFallen = (from: number, to: number): boolean => from - to > FALL * Math.abs(from)

/** Tells whether a validation loss has fallen and then risen for good, while the training loss went on falling. */
export class Overfitting {
  /** Whether the model overfits, as of the latest validation. */
  holds = false
  readonly #points: { loss: number; training: number }[] = []
  #start: number | undefined
  /** The lowest median of several validations, since a single one may have been lucky, and the training loss at that time. */
  #lowest = { loss: Infinity, training: Number.NaN }
  #steps = { sum: 0, count: 0 }

  onStep(loss: number): void {
    if (Number.isFinite(loss)) this.#steps = { sum: this.#steps.sum + loss, count: this.#steps.count + 1 }
  }

  /**
   * Takes a validation loss, and compares it with the mean training loss since the last one.
   * @param start the loss of the run's starting model. @default the first one that is given
   */
  onValidation(loss: number, start: number = loss): void {
    const [points, { sum, count }] = [this.#points, this.#steps]
    this.#start ??= start
    if (count === 0) return
    this.#steps = { sum: 0, count: 0 }
    if (points.push({ loss, training: sum / count }) > POINTS.most) points.shift()
    const recent = points.slice(-Math.max(POINTS.high, Math.ceil(HIGH_SHARE * points.length)))
    const losses = recent.map(point => point.loss)
    if (recent.length >= POINTS.high && median(losses) < this.#lowest.loss)
      this.#lowest = { loss: median(losses), training: median(recent.map(point => point.training)) }
    const [lowest, now] = [this.#lowest, Math.min(...losses)]
    this.holds =
      points.length >= POINTS.least &&
      // A validation loss that has risen from the start is of other data than the training loss, as in a curriculum.
      hasFallen(this.#start, lowest.loss) &&
      isClearlyHigher(now, lowest.loss, this.#start) &&
      // When other sites' knowledge is mixed in, or the model diverges, both losses rise.
      recent.every(({ training }) => hasFallen(lowest.training, training)) &&
      (this.holds || now - lowest.loss > DEVIATIONS * this.#noise())
  }

  /** Estimates the standard deviation of the validation losses from second differences, which ignore a steady trend. */
  #noise(): number {
    const losses = this.#points.map(({ loss }) => loss)
    return TO_DEVIATION * median(losses.slice(2).map((loss, i) => Math.abs(loss - 2 * losses[i + 1]! + losses[i]!)))
  }
}
