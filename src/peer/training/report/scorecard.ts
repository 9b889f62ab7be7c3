import type { Evaluation, PeerTrainer } from '../../../compute/trainer/trainer.ts'
import { rawBytes } from '../../../core/bytes/raw-bytes.ts'
import { sha256Of } from '../../../core/bytes/sha256.ts'
import type { RunReport, Score, SiteScores } from '../../../core/events/run-report.ts'
import { warn } from '../../../core/events/telemetry.ts'
import { isSameCriterion } from '../../../run/records/criterion.ts'
import type { Baseline, ReportStore } from '../../../run/records/report-files.ts'
import { METRIC_NAME, MOST_METRICS, MOST_POINTS, measured, scoreSchema } from '../../../run/records/report-schema.ts'
import { runFeatures } from '../../../run/specification/run-features.ts'
import { predictsTokens } from '../../../run/specification/sites.ts'
import { isFirstOfItsModel } from '../../../run/specification/starts-over.ts'
import type { DisclosureInit } from '../../disclosure/disclosure.ts'
import { guaranteeOf } from '../../disclosure/guarantee.ts'
import { type FinishInit, lingerMs } from '../../member/ending.ts'
import type { FinishedStep, SiteService } from '../../member/services.ts'
import type { SwarmMember, SwarmMemberComponents, SwarmMemberInit } from '../../member/swarm-member.ts'
import type { LoopNotes } from '../../member/vitals.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import { GENERATION, type MeasuringBudget, scoredExamples } from './measuring-budget.ts'
import { isMeasured } from './validation.ts'

/**
 * The shares of the run before which foreign labels, which this site's data never uses, mean nothing in answers. Early
 * on, a base has its own spelling, and other sites' classes are still confused.
 */
const SETTLED = { respelled: 0.25, others: 0.75 }

type GeneratedScore = Pick<Score, 'generated' | 'metrics'>

/**
 * Lets each of some adapters answer the same validation prompts, and returns only their scores.
 * @param init limits the prompts to `most`, and to as many as fit into `ms`
 */
export type JudgeAnswers = (
  adapters: readonly Float32Array[],
  init: Pick<SwarmMemberInit, 'specification'> & { ms: number; most: number },
  signal: AbortSignal,
) => Promise<GeneratedScore[]>

export interface ScorecardComponents extends SwarmMemberComponents {
  /** @default the report has only the first and the last validation of this session */
  reportStore?: ReportStore | undefined
}

interface ScoredProgress
  extends Pick<RunProgress, 'plan' | 'roster' | 'common' | 'comparison' | 'disclosure' | 'ownReport'> {
  budget: MeasuringBudget
}

export interface ScorecardInit extends SwarmMemberInit, DisclosureInit, Pick<FinishInit, 'linger'> {}

export const hashOfModel = (parameters: Float32Array): string => sha256Of(rawBytes(parameters))

/** Measures one site's row of the report: how the starting and the final model do on the site's own validation data. */
export class Scorecard implements SiteService {
  readonly scores: SiteScores
  /** The report of all sites, once the run is over. */
  report: RunReport | undefined
  /** This site's loss with the model in best/, stored here if the site withholds it from that model's file. */
  bestLoss: Baseline['bestLoss']
  /** Which model is saved in best/, and this site's scores for it. */
  best: Baseline['kept']
  /** Set while best/ lacks a better model than it holds. */
  unsaved: Baseline['unsaved']
  /** The last validation, unless it failed. */
  latest: Evaluation | undefined
  readonly #c: ScorecardComponents &
    ScoredProgress & { trainer: PeerTrainer & { judgeAnswers?: JudgeAnswers; notes?: LoopNotes } }
  readonly #member: SwarmMember
  readonly #init: ScorecardInit
  /** The hash and score of the model that the trainer had before the site joined. */
  #initial: { model: string; score: Score | null } | undefined
  /**
   * The adapter that `scores.before` was measured with. It generates answers at the end, when the run's time is known.
   */
  #start: Float32Array | undefined
  #starting: { evaluation: Evaluation; ms: number } | undefined
  #hasWarned = false

  constructor(components: ScorecardComponents & ScoredProgress, member: SwarmMember, init: ScorecardInit) {
    this.#c = components
    this.#member = member
    const { disclosure, ownReport } = components
    this.#init = init
    const saved = components.reportStore?.baseline
    const resumed = init.resumed && saved
    const { step } = member.progress
    const { skipped } = components.trainer.description
    this.scores = {
      ...(skipped && disclosure.allows('statistics') ? { skipped } : {}),
      steps: Math.min(step, resumed?.steps ?? step),
      ...(resumed?.weight !== undefined && { weight: resumed.weight }),
      before: resumed?.before ?? null,
      after: null,
      measuredLate: resumed?.measuredLate ?? false,
      get withheld() {
        return !disclosure.allows('validation')
      },
      curve: resumed?.curve.filter(([at]) => at <= step) ?? [],
      ...(saved?.criterion !== undefined && { criterion: saved.criterion }),
      ...(resumed?.logged && { logged: resumed.logged }),
      ...(resumed?.overfits && { overfits: true }),
      ...(resumed?.incidents && { incidents: resumed.incidents }),
    }
    this.#notePrivacy()
    this.bestLoss = saved?.bestLoss
    this.best = saved?.kept
    this.unsaved = resumed?.unsaved
    ownReport.tell({ start: resumed?.start })
  }

  /**
   * Hashes the initial parameters, and at a joiner scores them too. Call it before the site joins: a joiner is about to
   * get a partly trained model, and its initial parameters are usually those that the run began with.
   */
  async measureInitial(signal: AbortSignal): Promise<void> {
    const { plan } = this.#c
    if (!this.#lacksBefore || plan.pace.mode === 'free' || plan.isOwnLoop || this.#member.progress.step > 0) return
    // A stage, slice or expert has no loss before its peer has joined.
    if (this.#member.hosting.versions || (this.#init.introducer && !isFirstOfItsModel(this.#init.specification))) return
    const model = hashOfModel((await this.#c.trainer.save()).parameters)
    if (this.#init.introducer) this.#initial = { model, score: await this.#measure('starting', signal) }
    else this.#c.ownReport.tell({ start: model })
  }

  /**
   * Settles the score of the starting model, and sets time aside for the rest of the report. Call it when the site holds
   * the parameters that it trains from.
   */
  async measureBefore(signal: AbortSignal): Promise<void> {
    const { budget, trainer } = this.#c
    await this.#settleBefore(signal)
    if (!this.#scoresAnswers) return
    const waitMs = this.#init.alone ? Infinity : lingerMs(this.#init)
    budget.reserve({ examples: this.#examples, waitMs: trainer.judgeAnswers ? waitMs : 0 })
  }

  async #settleBefore(signal: AbortSignal): Promise<void> {
    const { roster, plan } = this.#c
    const initial = this.#initial
    if (initial && roster.sites.some(({ report }) => report?.start === initial.model)) {
      this.#c.ownReport.tell({ start: initial.model })
      this.scores.before = initial.score
    }
    if (this.scores.before) return
    this.#start = undefined
    const { progress, membership } = this.#member
    const sources = this.#init.introducer ? membership.peers() : []
    this.scores.measuredLate = plan.done > 0 || [progress, ...sources].some(({ step }) => step > 0)
    // In all other cases, the first validation measures the same.
    const needsOwn = this.#scoresAnswers || this.#c.trainer.description.evaluatesFirst
    if (!this.#lacksBefore || !needsOwn || plan.done >= 1) return
    this.scores.before = await this.#measure('starting', signal)
  }

  /** Scores the final model's answers. Call it after the last validation, when the parameters are final. */
  async measureAfter(signal: AbortSignal): Promise<void> {
    const { scores } = this
    this.#noteLoop()
    if (this.#scoresAnswers) scores.after = await this.#measure('final', signal)
    const withoutExpert = scores.after && (await this.#measureWithoutExpert(signal))
    if (withoutExpert) scores.after = { ...scores.after!, withoutExpert }
    if (!this.#scoresAnswers) return
    const [after, before] = await this.#generate(signal).catch((error: unknown) => {
      if (!signal.aborted) warn(this.#c.telemetry, 'evaluation-failed', error)
      return []
    })
    scores.after = withGenerated(scores.after, after)
    scores.before = withGenerated(scores.before, before)
  }

  onStep({ isInModel }: FinishedStep): void {
    const { scores } = this
    const { weight } = this.#member.averaging.averager
    if (isInModel) scores.steps!++
    if (isInModel && weight !== undefined)
      scores.weight = weight + ((scores.weight ?? weight) - weight) * (1 - 1 / scores.steps!)
    this.#notePrivacy()
    this.#noteLoop()
  }

  /** Takes what a user's loop has said about its numbers. */
  #noteLoop(): void {
    const { scores } = this
    const { logged, criterion, sharedMetrics, validatesItself } = this.#c.trainer.notes ?? {}
    if (criterion !== undefined || !validatesItself) {
      // A script may have been edited since its best model was chosen.
      if (!isSameCriterion(scores.criterion, criterion)) this.best = undefined
      if (criterion === undefined) delete scores.criterion
      else scores.criterion = criterion
    }
    if (sharedMetrics) {
      const named = validatesItself ? [criterion?.name ?? []] : Object.keys(scores.after?.metrics ?? {})
      scores.sharedMetrics = [...new Set([...sharedMetrics, ...named.flat()])]
    }
    if (!logged) return
    // A restarted loop knows only its own session, so the first value of an earlier one stays.
    const known = new Map(Object.entries(this.scores.logged ?? {}))
    this.scores.logged = Object.fromEntries(
      Object.entries(logged).map(([name, [first, last]]) => [name, [known.get(name)?.[0] ?? first, last]]),
    )
  }

  #notePrivacy(): void {
    const privacy = guaranteeOf(this.#c)
    if (privacy) this.scores.privacy = privacy
  }

  /**
   * Adds a validation to the curve.
   * @param evaluation the result; undefined if the validation failed
   */
  onValidation(evaluation: Evaluation | undefined): void {
    const { scores } = this
    const score = evaluation ? this.#scoreOf(evaluation) : null
    scores.after = score
    this.latest = score ? evaluation : undefined
    this.#noteLoop()
    if (!evaluation || !score) return
    this.#checkLabels(evaluation)
    const { step } = evaluation
    if (!scores.before && !this.#scoresAnswers && this.#c.plan.done < 1) scores.before = score
    if (score.loss !== null) scores.curve = thinned([...scores.curve.filter(([at]) => at < step), [step, score.loss]])
  }

  /**
   * Writes the site's scores so far, and the report if there is one.
   * @throws MurmurError `STORAGE_FAILED`
   */
  async save(): Promise<void> {
    const { after: _, best: __, ...baseline } = this.scores
    await this.#c.reportStore?.writeBaseline({
      ...baseline,
      start: this.#c.ownReport.told.start,
      bestLoss: this.bestLoss,
      kept: this.best,
      unsaved: this.unsaved,
      systemMessage: this.#c.trainer.systemMessage,
      promptTraits: this.#c.trainer.promptTraits,
    })
    if (this.report) await this.#c.reportStore?.writeReport(this.report)
  }

  /**
   * The starting model's evaluation, if it can serve as the first validation. Asked again, a user's loop would answer
   * only after its first update.
   */
  get first(): Evaluation | undefined {
    const isCurrent = this.#starting?.evaluation.step === this.#member.progress.step
    return isCurrent && this.#c.trainer.description.evaluatesFirst ? this.#starting?.evaluation : undefined
  }

  /**
   * Estimates the milliseconds of measuring that follow the last step. The final model takes as long as the starting
   * one did. Before a final mean, a site also validates its own model.
   */
  endingMs(): number {
    const {
      specification: { batch, evaluation },
      alone,
    } = this.#init
    const count = this.#scoresAnswers ? this.scores.before?.count : undefined
    const own = alone || this.#c.common.isReplicated ? 0 : Math.min(1, (batch * evaluation.batches) / (count ?? 1))
    const ms = this.#starting?.ms ?? 0
    return (1 + own + Number(this.#hasExpert)) * ms + Math.min(this.#c.budget.generationMs, GENERATION.ofScoring * ms)
  }

  /** The most examples of a score. The final model gets those of the starting one, whichever session scored that. */
  get #examples(): number {
    const { tokensPerStep, validationExamples } = this.#c.trainer.description
    return this.scores.before?.count || scoredExamples(this.#init.specification, tokensPerStep, validationExamples)
  }

  /** Returns an evaluation's foreign labels, if another site can have taught them to the model. */
  #foreignLabels({ foreignLabels: found }: Evaluation): Evaluation['foreignLabels'] {
    const { plan, roster } = this.#c
    return found && roster.withData.length > 0 && plan.done >= SETTLED[found.areRespelled ? 'respelled' : 'others']
      ? found
      : undefined
  }

  #checkLabels(evaluation: Evaluation): void {
    const found = this.#foreignLabels(evaluation)
    this.#c.comparison.concerns.set('answers', found !== undefined)
    if (!found || this.#hasWarned) return
    this.#hasWarned = true
    const cause = found.areRespelled
      ? 'Another site seems to spell them differently'
      : 'Another site may name the same classes differently'
    const message = `The model answers ${Math.ceil(100 * found.share)}% of this site's validation prompts with labels that its data never uses. ${cause}: read the answers with \`murmur evaluate --show\`, and agree on one list${this.#lacksExpert ? ', or train with `--set adapter.expert=true`' : ''}`
    warn(this.#c.telemetry, 'foreign-labels', message)
  }

  get #hasExpert(): boolean {
    return Boolean(runFeatures(this.#init.specification).siteExperts) && !this.#c.plan.isOwnLoop
  }

  get #lacksExpert(): boolean {
    const { lora, siteExperts, stages } = runFeatures(this.#init.specification)
    return Boolean(lora && !siteExperts && !stages)
  }

  get #lacksBefore(): boolean {
    return this.#c.reportStore !== undefined && !this.scores.before
  }

  get #scoresAnswers(): boolean {
    return this.#c.reportStore !== undefined && this.#c.trainer.description.scoresAnswers === true
  }

  async #measure(which: 'starting' | 'final', signal: AbortSignal): Promise<Score | null> {
    const { trainer, telemetry, clock, budget } = this.#c
    if (!trainer.evaluate || !this.#member.hasText || signal.aborted) return null
    const state = which === 'final' ? 'lingering' : 'connecting'
    if (this.#scoresAnswers) telemetry.record({ type: 'state', state, detail: `measuring the ${which} model` })
    try {
      if (which === 'starting' && trainer.judgeAnswers) this.#start = await this.#parameters()
      const began = clock.now()
      const evaluation = await trainer.evaluate(signal, { answers: this.#examples })
      if (which === 'final') this.#checkLabels(evaluation)
      // A loop's `evaluate` may not work before its first step.
      else if (isMeasured(evaluation)) {
        this.#starting = { evaluation, ms: clock.now() - began }
        budget.onFirst(this.#starting.ms, this.#scoresAnswers ? evaluation.count : undefined)
      }
      return this.#scoreOf(evaluation)
    } catch (error) {
      if (!signal.aborted) warn(telemetry, 'evaluation-failed', error)
      return null
    }
  }

  /** Scores the shared adapter alone, which is what keepers and new sites get, on the data of the final score. */
  async #measureWithoutExpert(signal: AbortSignal): Promise<Score['withoutExpert']> {
    const { trainer, telemetry } = this.#c
    if (!this.#hasExpert || signal.aborted) return undefined
    const answers = this.#scoresAnswers ? this.#examples : undefined
    const evaluation = await trainer.evaluate?.(signal, { answers, withoutExpert: true }).catch((error: unknown) => {
      if (!signal.aborted) warn(telemetry, 'evaluation-failed', error)
    })
    const score = evaluation && this.#scoreOf(evaluation)
    return score ? { loss: score.loss!, exactMatch: score.exactMatch } : undefined
  }

  async #parameters(): Promise<Float32Array> {
    return (await this.#c.trainer.save()).parameters.slice()
  }

  /** Scores generated answers of the final model, and of the starting one unless the site has restarted since. */
  async #generate(signal: AbortSignal): Promise<GeneratedScore[]> {
    const { trainer, telemetry, transport, reportStore } = this.#c
    const most = this.scores.after?.count
    if (!trainer.judgeAnswers || !most) return []
    const final = await this.#parameters()
    // Repeating the command of a finished run trains nothing, so it has no time to generate.
    const earlier = reportStore?.report?.model === hashOfModel(final) ? reportStore.report.sites : []
    const known = earlier.find(({ id }) => id === transport.id)?.after
    if (known?.generated && Math.abs(known.loss! - this.scores.after!.loss!) < 1e-4) return [known]
    const { specification } = this.#init
    const ms = this.#c.budget.generationMs
    if (ms === 0) return []
    telemetry.record({ type: 'state', state: 'lingering', detail: 'generating answers for the report' })
    return await trainer.judgeAnswers(this.#start ? [final, this.#start] : [final], { specification, ms, most }, signal)
  }

  #scoreOf(evaluation: Evaluation): Score | null {
    const { loss, count, metrics: all } = evaluation
    const foreign = this.#foreignLabels(evaluation)
    const { exactMatch = null, ...others } = all
    const ofTokens = predictsTokens(this.#init.specification) && !this.#c.plan.isOwnLoop
    const metrics = Object.entries(others)
      .filter(([name, value]) => METRIC_NAME.test(name) && measured.safeParse(value).success)
      .slice(0, MOST_METRICS)
      .map(([name, value]) => [name === 'accuracy' && ofTokens ? 'tokenAccuracy' : name, value])
    const long = this.#c.trainer.description.hasLongAnswers && { generated: 0 }
    return (
      scoreSchema.safeParse({
        loss: evaluation.lacksLoss ? null : loss,
        ...long,
        ...(foreign && { foreignLabels: foreign.share }),
        exactMatch,
        count: count ?? null,
        metrics: Object.fromEntries(metrics),
      }).data ?? null
    )
  }
}

const withGenerated = (score: Score | null, more: GeneratedScore | undefined): Score | null =>
  score && more ? { ...score, generated: more.generated, metrics: { ...more.metrics, ...score.metrics } } : score

/** Drops the point whose neighbours are closest, so that a long run stays evenly covered. */
function thinned(curve: SiteScores['curve']): SiteScores['curve'] {
  if (curve.length <= MOST_POINTS) return curve
  const gaps = curve.slice(2).map(([step], i) => step - curve[i]![0])
  return curve.toSpliced(1 + gaps.indexOf(Math.min(...gaps)), 1)
}
