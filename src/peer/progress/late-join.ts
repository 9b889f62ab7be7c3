import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import { median } from '../../core/math/median.ts'
import { isForgotten } from '../sites/versions/model-version-tracker.ts'

/** A site is late once this share of the run is over. */
const LATE = 0.1

/**
 * A site's loss is the median of its `FIRST` or `LAST` steps, and is high beyond `times` the others' loss
 * (docs/internals/thresholds.md).
 */
const FIRST = { steps: 3, times: 2 }
const LAST = { steps: 10, times: 1.25 }

/**
 * The least excess, in nats, of a high loss. Small losses can differ by a large factor even where the model serves all
 * sites well. This many nats make the right answer a quarter less likely.
 */
const LEAST_EXCESS = 0.3

interface LateJoinComponents {
  telemetry: Telemetry
  /**
   * Returns the other sites' training losses. A site that withholds its own gets none, since the verdict would reveal
   * it.
   */
  othersLosses(): number[]
}

/** Decides whether a site has joined too late for the model to learn its data. */
export class LateJoin {
  isTooLate = false
  readonly #c: LateJoinComponents
  /** The share of the run at which the site joined. It is set only while the losses have yet to decide. */
  #joinedAt: number | undefined
  readonly #losses: number[] = []
  #othersLoss = 0

  constructor(components: LateJoinComponents) {
    this.#c = components
  }

  /** Called when a site with its own data joins for the first time. @param done the share of the run that is over */
  onJoined(done: number): void {
    if (isForgotten(0, done)) this.#declare(done, 'too late for its data to count. It still gets the model')
    else if (done >= LATE) this.#joinedAt = done
  }

  onStep(loss: number): void {
    if (this.#joinedAt === undefined || !Number.isFinite(loss)) return
    if (this.#losses.push(loss) > LAST.steps) this.#losses.shift()
    this.#othersLoss = median(this.#c.othersLosses()) || this.#othersLoss
    // A model that fits this site's data from the start has learned the same from the others.
    if (this.#losses.length === FIRST.steps && !this.#isAbove(FIRST.times)) this.#joinedAt = undefined
  }

  onFinished(): void {
    if (this.#joinedAt === undefined || !this.#isAbove(LAST.times)) return
    const losses = `${median(this.#losses).toPrecision(3)}, and the others' at ${this.#othersLoss.toPrecision(3)}`
    const cause = 'with data that was new to the model, and too few steps were left to learn it'
    this.#declare(this.#joinedAt, `${cause}: its training loss ends at ${losses}`)
  }

  #isAbove(times: number): boolean {
    return (
      this.#othersLoss > 0 && median(this.#losses) > Math.max(times * this.#othersLoss, this.#othersLoss + LEAST_EXCESS)
    )
  }

  #declare(done: number, why: string): void {
    this.isTooLate = true
    this.#joinedAt = undefined
    warn(this.#c.telemetry, 'joined-late', `This site joined at ${Math.floor(100 * done)}% of the run, ${why}`)
  }
}
