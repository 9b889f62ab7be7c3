import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { SwarmMember } from '../swarm-member.ts'
import type { PrivacyBudget } from './privacy-budget.ts'

/** An explicit reason: the exception that `abort` makes by default says less. */
const SPENT = 'the budget is spent'

export interface BudgetComponents {
  trainer: PeerTrainer
  /** Of a peer that protects its data. */
  privacy?: PrivacyBudget | undefined
}

/**
 * How long a peer trains: for a number of its own steps, or until the swarm has trained on a number of tokens; and not for longer than its
 * data stays private.
 */
export class Budget {
  readonly #trainer: PeerTrainer
  readonly #member: SwarmMember
  readonly #length: Pick<RunSpecification, 'steps' | 'tokens'>
  readonly #privacy: PrivacyBudget | undefined
  readonly #spent = new AbortController()

  constructor(
    { trainer, privacy }: BudgetComponents,
    member: SwarmMember,
    length: Pick<RunSpecification, 'steps' | 'tokens'>,
  ) {
    this.#trainer = trainer
    this.#privacy = privacy
    this.#member = member
    this.#length = length
  }

  /** Fires when the swarm has trained on all tokens; at a peer without text, when those with text are done; or when the trainer says so. */
  get spent(): AbortSignal {
    return this.#trainer.finished ?? this.#spent.signal
  }

  /** The step after which this peer is done; with a budget of tokens, if the others trained no more. */
  lastStep(): number {
    const last = this.#lastOfRun()
    return this.#privacy?.isSpent ? Math.min(last, this.#member.progress.step) : last
  }

  /** Whether the peer is done because its data would not stay private, and not because the run is over. */
  get endsEarly(): boolean {
    return this.#member.progress.step === this.lastStep() && this.lastStep() < this.#lastOfRun()
  }

  #lastOfRun(): number {
    if (this.#trainer.finished) return Infinity
    if (this.#member.part?.hasText === false) return Infinity // until those with text are done
    const { steps, tokens = 0 } = this.#length
    const { step } = this.#member.progress
    const left = Math.max(0, tokens - this.#swarmTokens())
    return steps ?? step + Math.ceil(left / this.#trainer.description.tokensPerStep)
  }

  /** With a budget of tokens, the schedule follows what all peers have trained on, and training ends with the budget. */
  followSwarm(): { swarmTokens?: number } {
    const { tokens } = this.#length
    const { part, progress } = this.#member
    const servesOthers = part?.hasText === false
    if (servesOthers && part.isOver()) this.#spent.abort(SPENT)
    if (tokens === undefined) {
      if (servesOthers) this.#trainer.leadSchedule?.(part.step - progress.step)
      return {}
    }
    const swarmTokens = this.#swarmTokens()
    const steps = Math.floor(swarmTokens / this.#trainer.description.tokensPerStep)
    this.#trainer.leadSchedule?.(steps - progress.step)
    if (swarmTokens >= tokens && !servesOthers) this.#spent.abort(SPENT)
    return { swarmTokens }
  }

  #swarmTokens(): number {
    return this.#member.progress.tokens + this.#member.others.total
  }
}
