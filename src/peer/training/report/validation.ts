import type { Evaluation } from '../../../compute/trainer/trainer.ts'
import { isErrorCode, MurmurError } from '../../../core/errors.ts'
import { warn } from '../../../core/events/telemetry.ts'
import { SingleFlight } from '../../../core/time/single-flight.ts'
import { EVALUATION_STEPS, type RunSpecification } from '../../../run/specification/schema.ts'
import type { TrainingSteps } from '../../member/common-model.ts'
import type { FinishedStep, SiteService } from '../../member/services.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { SitePlan } from '../../sites/site-plan.ts'

/** A short run validates after this share of it and these steps, as long as that takes at most this share of the time. */
export const SHORT_RUN = { share: 0.1, steps: 5, time: 0.1 }

/** A forward pass takes about this share of a training step. */
const FORWARD = 0.5

export interface TimedEvaluation {
  evaluation: Evaluation
  ms: number
}

interface ValidationComponents extends Pick<SwarmMemberComponents, 'trainer' | 'clock' | 'telemetry'> {
  member: Pick<SwarmMember, 'hasText' | 'progress'>
  plan: SitePlan
  common: Pick<TrainingSteps, 'nextRound'>
  /** Returns a result for the starting parameters, if there is one, which then replaces the first validation. */
  first(): TimedEvaluation | undefined
  /**
   * Called when a validation falls due during training. Returns its result, if the parameters are being measured
   * anyway.
   */
  onDue?(signal: AbortSignal): Promise<Evaluation | undefined> | undefined
  /** Called with the result of each validation, or with undefined if it failed. */
  onResult(evaluation: Evaluation | undefined): void
}

/** Decides when a peer measures its validation loss, and does so in the background. */
export class Validation implements SiteService {
  readonly #c: ValidationComponents
  readonly #run: RunSpecification
  readonly #flight = new SingleFlight((isDue?: boolean) => this.#evaluate(isDue))
  #signal: AbortSignal | undefined
  #known: TimedEvaluation | undefined
  #loss: number | null = null
  #last = { step: 0, done: 0, leastMs: Infinity }
  /** When the first validation ended, and the milliseconds that validations have taken since. */
  #spent: { since: number; ms: number } | undefined

  constructor(components: ValidationComponents, run: RunSpecification) {
    this.#c = components
    this.#run = run
  }

  /** Validates when training begins, and after each pause, which may have brought other parameters. */
  onTraining(signal: AbortSignal): void {
    this.#validate(signal, this.#signal ? undefined : this.#c.first())
  }

  /** Waits for the validation under way, unless the trainer has failed and so may never answer. */
  async stop(hasFailed: boolean): Promise<void> {
    if (!hasFailed) await this.idle()
  }

  idle(): Promise<void> {
    return this.#flight.idle()
  }

  onStep({ step }: Pick<FinishedStep, 'step'>): void {
    if (!this.#waitsForAveragingRound(step) && this.#isDue(step)) this.#flight.start(true)
  }

  /** Called after an averaging round. */
  onAveragingRound(step: number): void {
    if (this.#waitsForAveragingRound(step) && this.#isDue(step)) this.#flight.start(true)
  }

  /** Validates the current parameters, and returns their loss; null if it cannot be measured. */
  async measure(signal: AbortSignal): Promise<number | null> {
    await this.idle()
    if (signal.aborted) return null
    this.#validate(signal)
    await this.idle()
    return this.#loss
  }

  /** Validates now, unless that is under way. @param known a result for the present parameters, which is then used instead */
  #validate(signal: AbortSignal, known?: TimedEvaluation): void {
    this.#known = known
    this.#signal = signal
    this.#flight.start()
  }

  /**
   * Whether a validation at this step waits for the averaging round that follows. Experiments compare runs of users'
   * loops by these losses, and a site's model is at its worst just before such a round.
   */
  #waitsForAveragingRound(step: number): boolean {
    return this.#run.model.kind === 'external' && this.#c.common.nextRound(step - 1) === step
  }

  #isDue(step: number): boolean {
    const { plan, clock } = this.#c
    const { every, batches } = this.#run.evaluation
    const isDefault = every === EVALUATION_STEPS[this.#run.model.kind === 'external' ? 'external' : 'builtIn']
    if (step === plan.steps && isDefault) return false // the ending validates anyway
    if (step % every === 0) return true
    if (!isDefault || !this.#spent || plan.done > 1 - SHORT_RUN.share / 2) return false
    if (step - this.#last.step < SHORT_RUN.steps || plan.done - this.#last.done < 0.999 * SHORT_RUN.share) return false
    // The first validation also compiles its graphs.
    const mayBeInflated = this.#spent.ms === 0 && !plan.isOwnLoop
    const ms = Math.min(this.#last.leastMs, mayBeInflated ? FORWARD * batches * plan.stepMs : Infinity)
    return this.#spent.ms + ms <= SHORT_RUN.time * (clock.now() - this.#spent.since + ms)
  }

  async #evaluate(isDue = false): Promise<void> {
    const { trainer, telemetry, clock, member, plan, onResult } = this.#c
    if (!member.hasText || !trainer.evaluate) return
    const at = { step: member.progress.step, done: plan.done }
    // A validation may have to wait for a step, whose time is not counted as the validation's.
    const otherMs = (): number => clock.now() - plan.computeMs
    const began = otherMs()
    const known = this.#known
    this.#known = undefined
    this.#loss = null
    try {
      const scored = isDue && this.#signal ? this.#c.onDue?.(this.#signal) : undefined
      const evaluation = known?.evaluation ?? (scored && (await scored)) ?? (await trainer.evaluate(this.#signal))
      const { count: _, foreignLabels: __, ...recorded } = evaluation
      if (!Number.isFinite(evaluation.loss)) {
        const message = `Expected the validation loss of step ${evaluation.step} to be finite`
        throw new MurmurError({ code: 'VALUES_INVALID', message })
      }
      telemetry.record({ type: 'evaluation', ...recorded })
      this.#loss = evaluation.loss
      onResult(evaluation)
    } catch (error) {
      if (!this.#signal?.aborted || !isErrorCode(error, 'CANCELLED')) warn(telemetry, 'evaluation-failed', error)
      onResult(undefined)
    }
    const ms = known?.ms ?? Math.max(0, otherMs() - began)
    this.#last = { ...at, leastMs: Math.min(ms, this.#last.leastMs) }
    if (this.#spent) this.#spent.ms += ms
    else this.#spent = { since: clock.now(), ms: 0 }
  }
}
