import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { STEPS_OF_TIME } from '../../run/specification/sites.ts'
import type { PrivacyBudget } from '../disclosure/privacy-budget.ts'
import type { SwarmMember } from '../member/swarm-member.ts'
import type { SitePlan } from '../sites/site-plan.ts'

/** The abort reason. It is explicit, because the exception that `abort` makes by default says less. */
const SPENT = 'the budget is spent'

export interface RunLengthComponents {
  trainer: PeerTrainer
  plan: SitePlan
  /** Set under differential privacy. */
  privacy?: PrivacyBudget | undefined
}

/**
 * Decides how long a peer trains: for a number of its own steps, for a time, or until the swarm has trained on a number
 * of tokens; and never beyond its privacy budget.
 */
export class RunLength {
  readonly #trainer: PeerTrainer
  readonly #plan: SitePlan
  readonly #member: SwarmMember
  readonly #length: Pick<RunSpecification, 'time' | 'tokens'>
  readonly #privacy: PrivacyBudget | undefined
  readonly #spent = new AbortController()

  constructor(
    { trainer, plan, privacy }: RunLengthComponents,
    member: SwarmMember,
    length: Pick<RunSpecification, 'time' | 'tokens'>,
  ) {
    this.#trainer = trainer
    this.#plan = plan
    this.#privacy = privacy
    this.#member = member
    this.#length = length
    plan.cut.addEventListener('abort', () => this.#spent.abort(SPENT))
  }

  /** Fires when the swarm has trained on all tokens; at a peer without text, when those with text are done; or when the trainer says so. */
  get spent(): AbortSignal {
    return this.#trainer.finished ?? this.#spent.signal
  }

  /**
   * Returns the step after which this peer is done. With a budget of tokens, it assumes that the others train no more.
   */
  lastStep(): number {
    const last = this.#lastOfRun()
    return this.#privacy?.isSpent ? Math.min(last, this.#member.progress.step) : last
  }

  get isReached(): boolean {
    return this.#member.progress.step >= this.lastStep()
  }

  /** Whether the peer is done because its data would not stay private, and not because the run is over. */
  get endsEarly(): boolean {
    return this.#member.progress.step === this.lastStep() && this.lastStep() < this.#lastOfRun()
  }

  #lastOfRun(): number {
    if (this.#trainer.finished) return Infinity
    if (!this.#member.hasText) return Infinity // until those with text are done
    const { time, tokens = 0 } = this.#length
    const { step } = this.#member.progress
    const { steps, isPastDeadline } = this.#plan
    if (this.#plan.cut.aborted || isPastDeadline) return step
    if (time !== undefined) return Infinity
    const left = Math.max(0, tokens - this.#swarmTokens())
    return steps ?? step + Math.ceil(left / this.#trainer.description.tokensPerStep)
  }

  /**
   * Moves the learning rate schedule to the swarm's progress, and fires `spent` when the run is over. With a budget of
   * tokens, the schedule follows what all peers have trained on, and that number is returned.
   */
  followSwarm(): { swarmTokens?: number } {
    const { time, tokens } = this.#length
    const plan = this.#plan
    const { hosting, progress } = this.#member
    const { servedSites } = hosting
    if (servedSites?.isOver()) this.#spent.abort(SPENT)
    if (plan.isPastDeadline && !servedSites) this.#spent.abort(SPENT)
    if (tokens === undefined) {
      if (servedSites) this.#trainer.leadSchedule?.(servedSites.step - progress.step, plan.steps)
      else if (time !== undefined)
        this.#trainer.leadSchedule?.(Math.floor(plan.done * STEPS_OF_TIME) - progress.step, undefined, plan.damping)
      else if (plan.pace.mode === 'paced') this.#trainer.leadSchedule?.(0, plan.steps)
      return {}
    }
    const swarmTokens = Math.max(this.#swarmTokens(), Math.floor(plan.done * tokens))
    const steps = Math.floor(swarmTokens / this.#trainer.description.tokensPerStep)
    this.#trainer.leadSchedule?.(steps - progress.step, undefined, plan.damping)
    return { swarmTokens }
  }

  #swarmTokens(): number {
    return this.#member.progress.tokens + this.#member.others.total
  }
}
