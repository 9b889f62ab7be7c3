import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { SumOutcome } from '../../core/vectors/parameters.ts'

/** The number of skipped steps in a row that loss scaling does not explain: it halves a scale of 2^16 with each. */
const MOST_SKIPPED = 24

/**
 * Collects whose gradients were in an all-reduce step, which may have several sums, and warns if steps are always
 * skipped.
 */
export class SumTally {
  readonly #telemetry: Telemetry
  #step: SumOutcome | undefined
  #skipped = 0

  constructor(telemetry: Telemetry) {
    this.#telemetry = telemetry
  }

  add(outcome: SumOutcome): void {
    this.#step = {
      ...outcome,
      contributors: [...new Set([...(this.#step?.contributors ?? []), ...outcome.contributors])],
    }
  }

  /** Returns the outcome of the step's sums; undefined where gradients are not summed. Call it once after each step. */
  take(): SumOutcome | undefined {
    const step = this.#step
    this.#step = undefined
    this.#skipped = step?.isSkipped ? this.#skipped + 1 : 0
    if (this.#skipped === MOST_SKIPPED) {
      const message = `All sites have skipped ${MOST_SKIPPED} steps in a row. A site's gradients keep overflowing, or its optimizers differ from the others' in their tensors or order`
      warn(this.#telemetry, 'rounds-discarded', message)
    }
    return step
  }
}
