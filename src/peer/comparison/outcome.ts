import { median } from '../../core/median.ts'

/** A loss of this many times the first one is more than noise. */
const WORSE = 1.1

/** A site is left behind if it keeps more than `own` of its first loss, while most others keep less than `others` of theirs. */
const BEHIND = { own: 0.8, others: 0.4 }

/** Steps whose training losses stand for one validation, where there is none. */
const WINDOW = 32

/** Measurements in a row that raise or end a concern. Between two exchanges, a site's loss swings. */
const IN_A_ROW = 2

/** See `ExternalStep.conflict`. In simulated averaging, other classes gave up to about 0.2, and shifted labels or columns 0.5 or more. */
const CONFLICT = { raises: 0.35, ends: 0.2 }

/** Below this share of the first loss, whatever the sites disagree on hardly matters. */
const FITTED = 0.05

/** A finding that changes only when several measurements in a row say so. */
class Finding {
  holds = false
  #against = 0

  note(holds: boolean, isFinal = false): void {
    this.#against = holds === this.holds ? 0 : this.#against + 1
    if (this.#against < IN_A_ROW && !isFinal) return
    this.holds = holds
    this.#against = 0
  }
}

/** Judges how the common model serves a site's own data, whatever the cause. */
export class Outcome {
  readonly loss = new Finding()
  readonly conflict = new Finding()
  /** The latest loss as a share of the run's first. Undefined at a site that has not seen the starting model. */
  lossLeft: number | undefined
  #first: number | undefined
  #window: number[] = []

  /**
   * @param first of the starting model; undefined if this site came too late for that
   * @param others their `lossLeft`
   */
  onLoss(loss: number, first: number | undefined, others: readonly number[], isFinal: boolean): void {
    // A loss that can be negative has no natural scale.
    if (!first || first < 0 || !(loss >= 0)) return
    this.lossLeft = Math.min(1e6, loss / first)
    const isBehind = others.length > 0 && this.lossLeft > BEHIND.own && median(others) < BEHIND.others
    this.loss.note(this.lossLeft > WORSE || isBehind, isFinal)
  }

  /** For a loop that does not validate. A training loss may rise by design, as a GAN's does, so it counts only beside the others'. */
  onTrainingLoss(step: number, loss: number, others: () => number[]): void {
    if (!Number.isFinite(loss) || this.#window.push(loss) < WINDOW) return
    const losses = this.#window.splice(0)
    const mean = (values: number[]): number => values.reduce((sum, value) => sum + value) / values.length
    if (step === WINDOW) this.#first = mean(losses.slice(0, WINDOW / 4))
    if (this.#first) this.onLoss(Math.min(this.#first, mean(losses)), this.#first, others(), false)
  }

  onConflict(conflict: number): void {
    const limit = this.conflict.holds ? CONFLICT.ends : CONFLICT.raises
    this.conflict.note(conflict > limit && (this.lossLeft ?? 1) > FITTED)
  }
}
