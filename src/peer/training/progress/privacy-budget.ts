import { divergencesOf, epsilonOf, type PrivateSteps, totalDivergences } from '../../../compute/privacy/accountant.ts'
import type { PrivacyPlan } from '../../../compute/privacy/privacy-plan.ts'
import type { PrivacyLedger } from '../../../run/checkpoint/privacy-file.ts'

/** Steps that are written down before they are made. After a crash those that were not made count as spent. */
const RESERVED_STEPS = 50
/** With large batches, 50 steps would be much of the budget. */
const RESERVED_EPOCHS = 0.5

/** What a peer has revealed about its data, and how many steps it may still make on it. */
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

  /** What is spent now. */
  get epsilon(): number {
    return this.#epsilonAfter(this.#made)
  }

  /** True once a step more would cost too much. */
  get isSpent(): boolean {
    return this.#epsilonAfter(this.#made + 1) > this.plan.epsilon
  }

  /** Steps that the peer may make now; 0 if nothing is left. */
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
