import { runFeatures } from '../../../run/specification/run-features.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import type { SiteService } from '../../member/services.ts'
import type { SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { SitePlan } from '../../sites/site-plan.ts'

/**
 * The time for measuring, as shares of the time in steps. `all` is a tenth of steps and measuring together. Of that,
 * the report's `scores` and its generated `answers` are set aside, and validations and candidates get the rest.
 */
const SHARE = { all: 1 / 9, scores: 0.04, answers: 0.02 }

/** The milliseconds that a site may spend beyond its share, so that a run of seconds lacks nothing. */
const ADVANCE_MS = 10_000

/** A forward pass takes about this share of a training step. */
const FORWARD = 0.5

/**
 * Generating answers takes at most `ofLinger` of the time for which other sites wait. Below `leastMs` it is skipped,
 * since opening a model takes seconds. Two models answer in roughly `ofScoring` times the time of one score.
 */
export const GENERATION = { ofLinger: 0.5, leastMs: 2000, ofScoring: 15 }

/** What the report is going to measure. */
export interface ReportNeeds {
  /** The examples of each score; 0 if the report takes its scores from validations. */
  examples: number
  /** The milliseconds for which other sites wait for this one's report; 0 if it generates no answers. */
  waitMs: number
}

/** The report scores the starting and the final model, and the latter also without the site's expert. */
const scoresOf = (run: RunSpecification): number => (runFeatures(run).siteExperts ? 3 : 2)

/**
 * Returns the most examples that the report measures. The starting model is scored before any step has been timed, so
 * the run's settings fix that number. Under a deadline, each second counts as one trained example.
 * @param held the site's validation examples. A few are scored whole, as their user expects and chance weighs much.
 */
export function scoredExamples(run: RunSpecification, tokensPerStep: number, held = Infinity): number {
  const { steps, tokens = 0, time, batch, evaluation } = run
  const trained = time ?? batch * (steps ?? tokens / Math.max(1, tokensPerStep))
  const least = batch * evaluation.batches
  return Math.max(least, held <= 2 * least ? held : 0, Math.round((SHARE.scores * trained) / (FORWARD * scoresOf(run))))
}

/**
 * Divides a run's time for measuring.
 * @param ms the time of all the run's steps, and of one validation
 * @returns as shares of the time in steps: what the report's scores leave, and what of that may be spent during training
 */
export function spareShares(
  run: RunSpecification,
  { examples, waitMs }: ReportNeeds,
  ms: { steps: number; validation: number },
): { afterScores: number; inTraining: number } {
  // Any run needs scores of the size of a validation, so only what goes beyond that counts.
  const validations = scoresOf(run) * Math.max(0, examples / (run.batch * run.evaluation.batches) - 1)
  // Scores that turn out far slower than assumed must not cost the run its best model.
  const afterScores = SHARE.all - Math.min(SHARE.all / 2, (validations * ms.validation) / ms.steps || 0)
  const answers = Math.min(SHARE.answers, (GENERATION.ofLinger * waitMs) / ms.steps || 0)
  return { afterScores, inTraining: afterScores - answers }
}

/**
 * Returns the milliseconds that the report may spend on generating answers.
 * @param leftMs what all other measuring has left of its share
 */
export function generationMs(stepsMs: number, leftMs: number, waitMs: number): number {
  const ms = Math.min(SHARE.all * stepsMs, leftMs + ADVANCE_MS, GENERATION.ofLinger * waitMs)
  return ms < GENERATION.leastMs ? 0 : ms
}

/** The milliseconds that one kind of measuring has been charged in all and last time, and that it then really took. */
interface Spending {
  ms: number
  lastMs?: number
  tookMs?: number
}

interface BudgetComponents extends Pick<SwarmMemberComponents, 'trainer' | 'clock'> {
  plan: Pick<SitePlan, 'computeMs' | 'stepMs' | 'stepsPerRun' | 'done' | 'isOwnLoop'>
}

/**
 * Keeps all of a site's measuring within a tenth of the time in which it computes. Only steps earn time, and waiting
 * for other sites does not, so fast and slow sites can afford the same. The report's part is set aside evenly over the
 * run: paying for the starting score first would leave the early steps without a validation.
 */
export class MeasuringBudget implements SiteService {
  readonly #c: BudgetComponents
  readonly #run: RunSpecification
  readonly #spent: Record<'validations' | 'candidates', Spending> = { validations: { ms: 0 }, candidates: { ms: 0 } }
  #needs: ReportNeeds = { examples: 0, waitMs: 0 }
  /** The steps of this session, and their milliseconds. */
  #steps = { count: 0, ms: 0 }
  /** The milliseconds of a validation of the starting model. */
  #firstMs = 0
  /** When the trainer last finished a step or a measurement. */
  #freeAt = -Infinity
  #isFinished = false

  constructor(components: BudgetComponents, run: RunSpecification) {
    this.#c = components
    this.#run = run
  }

  onStep(): void {
    const { trainer, plan, clock } = this.#c
    const { count, ms } = this.#steps
    // The validation of a stage or slice waits for the other hosts, so the same waits count in its steps.
    this.#steps = { count: count + 1, ms: trainer.stage || trainer.slice ? ms + plan.stepMs : plan.computeMs }
    this.#freeAt = clock.now()
  }

  onFinished(): void {
    this.#isFinished = true
  }

  /** Sets time aside for the report. */
  reserve(needs: ReportNeeds): void {
    this.#needs = needs
  }

  /** Notes how long the starting model took on so many examples. The longest counts, as a repetition may be cached. */
  onFirst(ms: number, examples = 0): void {
    const { batch, evaluation } = this.#run
    this.#firstMs = Math.max(this.#firstMs, ms * Math.min(1, (batch * evaluation.batches) / examples))
  }

  /**
   * Begins to time a measurement.
   * @returns a function that ends it, and returns the milliseconds for which it held up the trainer
   */
  time(): () => number {
    const { clock } = this.#c
    const began = clock.now()
    return () => {
      // A measurement may have had to wait for a step, or for another measurement.
      const from = Math.max(began, this.#freeAt)
      this.#freeAt = clock.now()
      return this.#freeAt - from
    }
  }

  charge(kind: 'validations' | 'candidates', tookMs: number): void {
    const before = this.#spent[kind]
    // The machine may have slept meanwhile, so a longer time than usual counts only when it repeats.
    const lastMs = Math.min(tookMs, Math.max(this.#firstMs, before.tookMs ?? 0))
    this.#spent[kind] = { ms: before.ms + lastMs, lastMs, tookMs }
  }

  /** @param isExtra whether the validation only adds a point to a short run's curve, for which there is no advance */
  affordsValidation(isExtra: boolean): boolean {
    const { validations, candidates } = this.#spent
    // A loop's first validation may have compiled for minutes, and only another one can tell.
    if (!isExtra && this.#c.plan.isOwnLoop && validations.lastMs === undefined) return true
    const ms = this.#validationMs
    const advanceMs = isExtra ? 0 : Math.max(0, ADVANCE_MS - candidates.ms)
    const share = this.#shares.inTraining
    // Candidates that have used up the advance get half.
    const earnedMs = (candidates.ms > ADVANCE_MS ? share / 2 : share) * this.#steps.ms
    // This site may have promised to score another candidate.
    const candidatesMs = Math.max(0, candidates.ms + (candidates.lastMs ?? 0) - ADVANCE_MS)
    // Validating as soon as half of the cost is earned spreads a few validations evenly over the run.
    return (
      validations.ms + ms / 2 <= earnedMs + advanceMs &&
      validations.ms + ms + candidatesMs <= share * (this.#steps.ms + this.#leftMs) + advanceMs
    )
  }

  /** The milliseconds of steps after which this site can afford another candidate for the best model. */
  get candidatePauseMs(): number {
    const { candidates } = this.#spent
    const share = this.#shares.inTraining
    const leftMs = this.#leftMs
    const fits = this.#spentMs + (candidates.lastMs ?? 0) <= share * (this.#steps.ms + leftMs) + ADVANCE_MS
    return fits ? Math.max(0, (candidates.ms - ADVANCE_MS) / (share / 2) - this.#steps.ms) : leftMs
  }

  /** The milliseconds for generating answers at the end of the run. Before that, it is an estimate. */
  get generationMs(): number {
    const { ms } = this.#steps
    const stepsMs = ms + (Number.isFinite(this.#leftMs) ? this.#leftMs : 0)
    const leftMs = (this.#shares.afterScores - (this.#spentMs / ms || 0)) * stepsMs
    return ms === 0 ? 0 : generationMs(stepsMs, leftMs, this.#needs.waitMs)
  }

  get #spentMs(): number {
    return this.#spent.validations.ms + this.#spent.candidates.ms
  }

  get #shares(): ReturnType<typeof spareShares> {
    return spareShares(this.#run, this.#needs, { steps: this.#runMs, validation: this.#validationMs })
  }

  /** The expected milliseconds of all the run's steps, also those of earlier sessions; Infinity if that is unknown. */
  get #runMs(): number {
    const { count, ms } = this.#steps
    // Under a deadline, measuring takes the place of steps.
    const stepping = this.#run.time === undefined ? 1 : ms / (ms + this.#spentMs)
    return (stepping * this.#c.plan.stepsPerRun * ms) / count || Infinity
  }

  /** The expected milliseconds of the steps to come; Infinity if that is unknown. */
  get #leftMs(): number {
    const { done } = this.#c.plan
    return this.#isFinished || done >= 1 ? 0 : (1 - done) * this.#runMs
  }

  /** The expected milliseconds of the next validation. */
  get #validationMs(): number {
    const { plan } = this.#c
    // The first validation also compiled its graphs.
    const mostMs = plan.isOwnLoop ? Infinity : FORWARD * this.#run.evaluation.batches * plan.stepMs
    return this.#spent.validations.lastMs ?? Math.min(this.#firstMs, mostMs)
  }
}
