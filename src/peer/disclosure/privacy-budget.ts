import { divergencesOf, epsilonOf, type PrivateSteps, totalDivergences } from '../../compute/privacy/accountant.ts'
import type { PrivacyPlan } from '../../compute/privacy/privacy-plan.ts'
import type { PrivacyLedger } from '../../run/checkpoint/privacy-file.ts'

/**
 * The number of steps that are written to the ledger before they are made. After a crash, those that were not made
 * count as spent.
 */
const RESERVED_STEPS = 50
/** The most epochs that are reserved at once. With large batches, 50 steps would be much of the budget. */
const RESERVED_EPOCHS = 0.5

/** Counts the differential privacy budget that a peer has spent on its data, and how many steps it may still make. */
export class PrivacyBudget {
  readonly plan: PrivacyPlan
  readonly #ledger: PrivacyLedger
  readonly #before: readonly number[]
  readonly #each: readonly number[]
  #made = 0
  #reserved = 0

  constructor(plan: PrivacyPlan, ledger: PrivacyLedger) {
    this.plan = plan
    this.#ledger = ledger
    this.#before = totalDivergences(ledger.spent)
    this.#each = divergencesOf(plan)
  }

  /** The epsilon that has been spent so far, earlier sessions included. */
  get epsilon(): number {
    return this.#epsilonAfter(this.#made)
  }

  /** Whether one more step would exceed the budget. */
  get isSpent(): boolean {
    return this.#epsilonAfter(this.#made + 1) > this.plan.epsilon
  }

  /**
   * Writes the next steps to the ledger, and returns how many the peer may make; 0 if nothing is left. Call it before
   * those steps.
   */
  async reserve(): Promise<number> {
    if (this.#made < this.#reserved) return this.#reserved - this.#made
    let steps = Math.min(RESERVED_STEPS, Math.ceil(RESERVED_EPOCHS / this.plan.rate))
    while (steps > 0 && this.#epsilonAfter(this.#made + steps) > this.plan.epsilon) steps--
    await this.#write(this.#made + steps)
    return steps
  }

  onStep(): void {
    this.#made++
  }

  /** Gives back what was reserved and not spent. */
  async close(): Promise<void> {
    if (this.#made < this.#reserved) await this.#write(this.#made)
  }

  async #write(steps: number): Promise<void> {
    const { rate, noise } = this.plan
    const same = (each: PrivateSteps) => each.rate === rate && each.noise === noise
    const { spent } = this.#ledger
    const earlier = spent.find(same)?.steps ?? 0
    await this.#ledger.write([...spent.filter(each => !same(each)), { rate, noise, steps: earlier + steps }])
    this.#reserved = steps
  }

  #epsilonAfter(steps: number): number {
    const divergences = this.#before.map((before, i) => before + steps * this.#each[i]!)
    return epsilonOf(divergences, this.plan.delta)
  }
}
