import type { Evaluation } from '../../../compute/trainer/trainer.ts'
import { isErrorCode, MurmurError } from '../../../core/errors.ts'
import { warn } from '../../../core/events/telemetry.ts'
import { SingleFlight } from '../../../core/time/single-flight.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { validationSteps } from '../../../run/specification/validation-steps.ts'
import type { TrainingSteps } from '../../member/common-model.ts'
import type { FinishedStep, SiteService } from '../../member/services.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { LoopNotes } from '../../member/vitals.ts'
import type { SitePlan } from '../../sites/site-plan.ts'
import type { MeasuringBudget } from './measuring-budget.ts'

/** A short run also validates after this share of it and these steps, as far as its budget allows. */
export const SHORT_RUN = { share: 0.1, steps: 5 }

/** Why a validation is due during training: the user's settings demand it, or the budget pays for it. */
type Occasion = 'demanded' | 'afforded'

interface ValidationComponents extends Pick<SwarmMemberComponents, 'telemetry'> {
  trainer: SwarmMemberComponents['trainer'] & { readonly notes?: LoopNotes }
  member: Pick<SwarmMember, 'hasText' | 'progress'>
  plan: SitePlan
  budget: MeasuringBudget
  common: Pick<TrainingSteps, 'nextRound'>
  /** Returns a result for the starting parameters, if there is one, which then replaces the first validation. */
  first(): Evaluation | undefined
  /**
   * Called when a validation falls due during training. Returns its result, if the parameters are being measured
   * anyway.
   */
  onDue?(signal: AbortSignal): Promise<Evaluation | undefined> | undefined
  /** Called with the result of each validation, or with undefined if it failed. */
  onResult(evaluation: Evaluation | undefined): void
}

/** Whether a validation has succeeded. */
export const isMeasured = ({ loss, lacksLoss }: Evaluation): boolean => lacksLoss ?? Number.isFinite(loss)

/** Decides when a peer measures its validation loss, and does so in the background. */
export class Validation implements SiteService {
  readonly #c: ValidationComponents
  readonly #run: RunSpecification
  readonly #flight = new SingleFlight((occasion?: Occasion) => this.#evaluate(occasion))
  #signal: AbortSignal | undefined
  #known: Evaluation | undefined
  #loss: number | null = null
  #last: { step: number; done: number } | undefined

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
    if (!this.#waitsForAveragingRound(step)) this.#validateIfDue(step)
  }

  /** Records a validation that a user's trainer has made by itself. Returns whether it is of any use. */
  async onLoopsOwn(evaluation: Evaluation): Promise<boolean> {
    await this.idle()
    if (!this.#signal || !isMeasured(evaluation)) return false
    this.#record(evaluation)
    return true
  }

  /** Called after an averaging round. */
  onAveragingRound(step: number): void {
    if (this.#waitsForAveragingRound(step)) this.#validateIfDue(step)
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
  #validate(signal: AbortSignal, known?: Evaluation): void {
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

  #validateIfDue(step: number): void {
    const occasion = this.#occasionAt(step)
    if (occasion) this.#flight.start(occasion)
  }

  #occasionAt(step: number): Occasion | undefined {
    const { plan, budget, trainer } = this.#c
    if (trainer.notes?.validatesItself) return undefined
    const { patience } = this.#run.evaluation
    const { every, isFixed } = validationSteps(this.#run)
    const isRegular = step % every === 0
    if (isFixed) return isRegular ? 'demanded' : undefined
    if (step === plan.steps) return undefined // the ending validates anyway
    // Early stopping counts validations, so leaving some out would delay it.
    if (isRegular && patience) return 'demanded'
    return (isRegular || this.#lacksPoint(step)) && budget.affordsValidation(!isRegular) ? 'afforded' : undefined
  }

  /** Whether the curve of a short run could use another point. */
  #lacksPoint(step: number): boolean {
    const { done } = this.#c.plan
    if (!this.#last || done > 1 - SHORT_RUN.share / 2) return false
    return step - this.#last.step >= SHORT_RUN.steps && done - this.#last.done >= 0.999 * SHORT_RUN.share
  }

  async #evaluate(occasion?: Occasion): Promise<void> {
    const known = this.#known
    const { trainer, telemetry, member, plan, budget, onResult } = this.#c
    if (!member.hasText || !trainer.evaluate) return
    const at = { step: member.progress.step, done: plan.done }
    const stop = budget.time()
    this.#known = undefined
    this.#loss = null
    try {
      const scored = occasion && this.#signal ? this.#c.onDue?.(this.#signal) : undefined
      const evaluation = known ?? (scored && (await scored)) ?? (await trainer.evaluate(this.#signal))
      if (!isMeasured(evaluation)) {
        const message = `Expected the validation loss of step ${evaluation.step} to be finite`
        throw new MurmurError({ code: 'VALUES_INVALID', message })
      }
      this.#loss = evaluation.lacksLoss ? null : evaluation.loss
      this.#record(evaluation)
    } catch (error) {
      if (!this.#signal?.aborted || !isErrorCode(error, 'CANCELLED')) warn(telemetry, 'evaluation-failed', error)
      onResult(undefined)
    }
    const ms = stop()
    if (occasion === 'afforded') budget.charge('validations', ms)
    else if (!this.#last) budget.onFirst(ms)
    this.#last = at
  }

  #record(evaluation: Evaluation): void {
    const { count: _, foreignLabels: __, lacksLoss: ___, ...recorded } = evaluation
    this.#c.telemetry.record({ type: 'evaluation', ...recorded })
    this.#c.onResult(evaluation)
  }
}
