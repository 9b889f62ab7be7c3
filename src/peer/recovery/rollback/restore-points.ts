import type { Evaluation } from '../../../compute/trainer/trainer.ts'
import type { BestScore, Criterion, ReportedSite, RunReport, SiteScores } from '../../../core/events/run-report.ts'
import { type StateEvent, warn } from '../../../core/events/telemetry.ts'
import { alignStored } from '../../../core/model/aligned-layout.ts'
import { hashLong, release } from '../../../core/vectors/long-vector.ts'
import type { CheckpointStore } from '../../../run/checkpoint/checkpoint-store.ts'
import { isTarget } from '../../../run/checkpoint/rollback-target.ts'
import { START_CANDIDATE } from '../../../run/checkpoint/shard-claims.ts'
import { bestModelText, clearlyLowerLoss, isWorthDelivering, lossNoise } from '../../../run/records/best-scores.ts'
import { isLoss, isSameCriterion, valueIn } from '../../../run/records/criterion.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import type { Candidates } from '../../member/common-model.ts'
import type { SplitBest } from '../../member/hosting.ts'
import type { ServiceStart, SiteService } from '../../member/services.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import type { MeasuringBudget } from '../../training/report/measuring-budget.ts'
import type { Scorecard } from '../../training/report/scorecard.ts'
import type { Recovery } from '../recovery.ts'
import { BestModel, jointLoss, type SiteScore, START, type Standing, weightOf } from './best-model.ts'
import { BestStore } from './best-store.ts'
import type { Incidents } from './incidents.ts'
import { type Candidate, JointScoring } from './joint-scoring.ts'
import { OwnBest } from './own-best.ts'
import { finalScorersOf } from './scorers.ts'
import { StartingModel } from './starting-model.ts'

interface RestorePointsComponents
  extends SwarmMemberComponents,
    Pick<
      RunProgress,
      'plan' | 'pace' | 'roster' | 'history' | 'common' | 'disclosure' | 'outcome' | 'ownReport' | 'agreement'
    > {
  checkpoints: CheckpointStore
  budget: MeasuringBudget
  candidates: Candidates
  incidents: Incidents
  member: SwarmMember
  recovery: Recovery
  scorecard: Scorecard
  /** See `StartingModel`. */
  firstStep: number
}

/**
 * Saves the best common model in best/, beside the last checkpoint, and goes back to an earlier model when the
 * organizer orders a rollback.
 */
export class RestorePoints implements SiteService {
  /** What to tell the user about best/, set at the end. It is not in the report, which is the same at all sites. */
  advice: Pick<StateEvent, 'detail' | 'best'> = {}
  /** The restoration of the site's local state after a rollback. Training must not go on before it has resolved. */
  restoring: Promise<void> | undefined
  readonly #c: RestorePointsComponents
  readonly #run: RunSpecification
  readonly #best: BestModel
  readonly #store: BestStore
  readonly #scoring: JointScoring
  readonly #start: StartingModel
  readonly #own: OwnBest
  /** The latest rollback order for which the site's local state has been set aside. */
  #reserved: { rollbacks: number; done?: Promise<void> }
  /** The number of restorations of the site's local state that are under way. */
  #restorations = 0
  #unwatch: (() => void) | undefined
  readonly #stopped = new AbortController()

  constructor(components: RestorePointsComponents, run: RunSpecification) {
    const { roster, pace, history } = components
    this.#c = components
    this.#run = run
    this.#reserved = { rollbacks: history.rollbacks }
    this.#best = new BestModel({
      self: components.transport.id,
      isSplit: components.member.hosting.best !== undefined,
      criterion: () => this.#criterion,
      isNeeded: peer => pace.sites !== 'replaceable' && !roster.get(peer)?.gone,
    })
    this.#store = new BestStore(
      { ...components, best: this.#best, sharesScore: () => this.#scoring.sharesScore, stopped: this.#stopped.signal },
      run,
    )
    this.#start = new StartingModel({
      ...components,
      save: start => this.#store.write(start, START).catch(this.#onFailure),
    })
    this.#scoring = new JointScoring(
      {
        ...components,
        criterion: () => this.#criterion,
        mayScoreKept: model => this.#own.mayScore(model),
        lossBefore: () => this.#lossBefore(components.scorecard.scores),
        // `onRollback` comes only after the site has replaced its model, so that time counts too.
        isBusy: () => this.#restorations > 0 || !components.member.life.hasModel || this.#start.isPending,
        onScored: (candidate, scores, kept) =>
          kept ? this.#own.onScored(candidate, scores, kept.isStart === true) : this.#onScored(candidate, scores),
      },
      run,
    )
    this.#own = new OwnBest({ ...components, best: this.#best, store: this.#store, scoring: this.#scoring })
  }

  get #criterion(): Criterion | null | undefined {
    return this.#c.scorecard.scores.criterion
  }

  /** Whether a criterion is declared, and is that of all sites. Otherwise nothing may replace the final model. */
  get #mayChoose(): boolean {
    return this.#criterion !== null && !this.#c.agreement.otherJudge
  }

  /** Whether the organizer has ordered a rollback that this site has yet to follow. */
  get isOrderedBack(): boolean {
    return this.#ordered > this.#c.history.rollbacks
  }

  /** Whether the run can end with its best model, as far as this site knows. */
  get canDeliver(): boolean {
    return this.#scoresCandidates && this.#mayTell && this.#mayChoose && !this.#scoring.wasTooCostly
  }

  /** Which candidate a site has saved depends on its scores, so a site that withholds them does not name it. */
  get #mayTell(): boolean {
    return this.#scoring.sharesScore || this.#c.roster.sites.length === 0
  }

  async start({ signal, hasRolledBack }: ServiceStart): Promise<void> {
    if (hasRolledBack) this.onRollback()
    const { transport } = this.#c
    const hasBest = await this.#store.open(signal)
    signal.addEventListener('abort', () => void this.#scoring.stop())
    if (this.#savesBest && !hasBest) await this.#start.capture(signal).catch(this.#onFailure)
    if (this.#scoresCandidates) await this.#scoring.start()
    this.#unwatch = transport.orders?.watch(() => void this.#obey().catch(this.#onDamage))
    await this.#obey().catch(this.#onDamage)
    await this.restoring
  }

  async stop(): Promise<void> {
    this.#unwatch?.()
    this.#stopped.abort()
    await this.#scoring.stop()
    this.#start.drop()
    await this.#start.saving
    await this.#own.saving
    await this.#c.checkpoints.kept?.siteState?.dropCandidate().catch(this.#onFailure)
  }

  /** Called when a validation is due. Returns its result, if scoring a candidate for the best model gives that too. */
  onValidationDue(signal: AbortSignal): Promise<Evaluation | undefined> | undefined {
    return this.#scoresCandidates ? this.#scoring.propose(signal) : undefined
  }

  onValidation(evaluation: Evaluation | undefined): void {
    this.#start.onValidation(this.#criterion === null ? undefined : evaluation, this.#stopped.signal)
  }

  /** Called with a trainer's own validation, while its loop waits. Never rejects. */
  async onLoopsOwn(evaluation: Evaluation): Promise<void> {
    const { signal } = this.#stopped
    await this.#start.saving
    if (!this.#savesBest || !this.#c.agreement.validatesItself || !this.#c.member.life.hasModel || signal.aborted)
      return
    await this.#own.onValidated(evaluation, signal).catch((error: unknown) => {
      if (!signal.aborted) this.#onFailure(error)
    })
  }

  /** Lets all sites score each other's best models, if one of them scored none during training. See `OwnBest`. */
  async compareOwnBest(waitMs: number, signal: AbortSignal): Promise<void> {
    const { agreement, roster, scorecard, member, telemetry } = this.#c
    const isNeeded =
      agreement.validatesItself || finalScorersOf(this.#c).some(peer => roster.get(peer)?.report?.validatesItself)
    if (!isNeeded || !this.#scoresCandidates || !this.#mayChoose || member.isLeftOut) return
    await this.#start.saving
    await this.#own.saving
    const best = this.#bestScore()
    const beats = (rival?: number): boolean =>
      Boolean(best?.isOffered) &&
      isWorthDelivering([{ ...scorecard.scores, best: { ...best!, finalLoss: rival ?? best!.finalLoss } }])
    await this.#own.compare(beats, waitMs, signal).catch((error: unknown) => {
      signal.throwIfAborted()
      warn(telemetry, 'evaluation-failed', error)
    })
  }

  onFinished(): void {
    if (this.#scoresCandidates) this.#scoring.onFinished()
  }

  /** Called when the site has stopped waiting for the others. */
  onEnding(): void {
    this.#scoring.onEnding()
  }

  /**
   * Ends the scoring of candidates. Call it after the last validation.
   * @returns what this site may tell the others about the model in best/
   */
  async finalScore(): Promise<BestScore | undefined> {
    await this.stop()
    return this.#mayChoose && !this.#own.isUnconfirmed ? this.#bestScore() : undefined
  }

  #bestScore(): BestScore | undefined {
    const { scorecard, history, plan, member, transport } = this.#c
    const { best, latest } = scorecard
    if (!best || !this.#mayTell || !this.#savesBest || member.isLeftOut) return undefined
    const { model, step, loss, accuracy, rollbacks } = best
    const { isStart, candidate } = this.#best.current ?? {}
    const split = member.hosting.best
    if (split && !candidate) return undefined
    const finalLoss = valueIn(latest, this.#criterion)
    const finalAccuracy = this.#store.accuracyOf(latest, isStart)
    // A best model from before a rollback is not offered, unless it was the target: the organizer may have gone back
    // because of what it had learned.
    const isAbandoned =
      !isStart && rollbacks < history.rollbacks && !isTarget(transport.orders?.rollbackTarget?.(), model)
    return {
      model,
      step,
      ...(loss !== null && finalLoss !== undefined ? { loss, finalLoss } : { loss: null, finalLoss: null }),
      ...(accuracy !== undefined && finalAccuracy !== undefined && { accuracy, finalAccuracy }),
      ...(latest && finalLoss !== undefined && { noise: lossNoise(latest, this.#criterion) }),
      ...(isStart && { isStart }),
      weight: weightOf(this.#run, plan.examples),
      // A split model is offered only when it has been put together.
      isOffered: !isAbandoned && (!split || split.agreed?.model === model),
    }
  }

  /**
   * Measures a split run's best model, and saves this peer's share of it under the hash of the whole, which the report
   * can then name.
   * @param canMeasure see `TrialScore`
   */
  async onTrial(parameters: Float32Array, canMeasure: boolean, signal: AbortSignal): Promise<void> {
    const { member, trainer, history, telemetry } = this.#c
    const { candidate: name, ...agreed } = member.hosting.best!.agreed!
    const measuring = canMeasure ? trainer.evaluate?.(signal) : undefined
    const evaluation = await measuring?.catch((error: unknown) => {
      signal.throwIfAborted()
      return void warn(telemetry, 'evaluation-failed', error)
    })
    if (!this.#savesBest || (evaluation && !Number.isFinite(evaluation.loss))) return
    const { losses = {}, presumed = {} } = this.#best.current ?? {}
    const standing = name === START_CANDIDATE ? START : { losses, presumed }
    const candidate = { ...agreed, parameters, name, version: history.version, evaluation }
    await this.#store.keep(undefined, () => this.#store.write(candidate, standing), { canRetry: true })
  }

  /** Saves the final model if it is the best. The sites that hold it have scored it for the report. */
  async onFinal({ sites, bestModel }: RunReport): Promise<void> {
    const { best } = this.#c.scorecard
    if (best && best.model === bestModel) return this.#adviseBest(best.step, true, this.#best.current?.isStart)
    if (!this.#savesBest || this.#c.member.isLeftOut) return
    const scores = sites.flatMap(({ id, curve, examples, otherModel, before, after, criterion }) => {
      const loss = isLoss(criterion) ? curve.at(-1)?.[1] : valueIn(after, criterion)
      const weight = weightOf(this.#run, examples)
      return otherModel || !after || loss === undefined || !isSameCriterion(criterion, this.#criterion)
        ? []
        : { peer: id, loss, weight, before: this.#lossBefore({ before, curve }) }
    })
    const split = this.#c.member.hosting.best
    if (split) return await this.#onSplitFinal(split, sites, scores)
    if ((this.#best.current?.isStart ?? !this.#best.current) && this.#scoring.wasTooCostly)
      this.advice.detail =
        'no best model was kept before the final one: sending one to all sites would have slowed the run'
    const standing = this.#best.judge(scores, { isFinal: true })
    if (standing) await this.#keepFinal(scores, standing)
    const { current } = this.#best
    if (!current?.isStart) {
      const step = this.#best.stepIfBetter(scores)
      if (step !== undefined) this.#adviseBest(step, false)
    } else if (!standing && scores.length > 0 && !this.#hasGainedAccuracy) this.#adviseBest(current.step, false, true)
  }

  /**
   * Settles best/ of a split run that delivers its final model. That model replaces a candidate which is not clearly
   * better, since the other hosts' shards of a candidate would have to be collected too.
   */
  async #onSplitFinal(
    { agreed, lacking }: SplitBest,
    sites: readonly ReportedSite[],
    scores: SiteScore[],
  ): Promise<void> {
    const { scorecard, member } = this.#c
    const better = clearlyLowerLoss(sites)
    if (!better) {
      // A finished site that is started again without the other hosts has measured nothing.
      if (scores.length === 0 || (member.hasText && !scorecard.latest)) return
      const losses = Object.fromEntries(scores.map(({ peer, loss }) => [peer, loss]))
      await this.#keepFinal(scores, { losses, presumed: {} })
    } else if (agreed && scorecard.best?.model === agreed.model) {
      this.#adviseBest(agreed.step, false, this.#best.current?.isStart)
    } else if (member.hasText && isWorthDelivering(sites)) {
      const cause =
        lacking.length > 0 ? `no host that is left has its ${lacking.join(', ')}` : 'it could not be collected'
      await this.#store.lose(
        better.loss,
        `${cause}. To use it, open best/ with --from and the other hosts' run directories`,
      )
    }
  }

  get #hasGainedAccuracy(): boolean {
    const { best, latest } = this.#c.scorecard
    return (this.#store.accuracyOf(latest, true) ?? -Infinity) > (best?.accuracy ?? Infinity)
  }

  #adviseBest(step: number, isUsed: boolean, isStart?: true): void {
    const best = { step, isUsed, ...(isStart && { isStart }) }
    this.advice = { detail: bestModelText(best, 'best/', this.#criterion), best }
  }

  /**
   * Returns a site's loss before it trained. The report's `before` may be of more examples than a validation, so only
   * the first validation can stand for the starting model against a candidate.
   */
  #lossBefore({ before, curve }: Pick<SiteScores, 'before' | 'curve'>): number | undefined {
    const first = isLoss(this.#criterion) && this.#best.current?.isStart ? curve[0]?.[1] : undefined
    return first ?? valueIn(before, this.#criterion)
  }

  /** Sets aside the site's local state that belongs to the rollback's model, before later writes replace it. */
  async reserveState(): Promise<void> {
    const { checkpoints, transport } = this.#c
    const rollbacks = this.#ordered
    const before = this.#reserved
    const reserve = async (): Promise<void> => {
      await before.done
      await checkpoints.kept?.siteState?.reserve(rollbacks, transport.orders?.rollbackTarget?.())
    }
    if (rollbacks > before.rollbacks) this.#reserved = { rollbacks, done: reserve().catch(this.#onFailure) }
    await this.#reserved.done
  }

  /** Starts to restore the site's local state that belongs to the earlier model. See `restoring`. */
  onRollback(): void {
    const { siteState } = this.#c.checkpoints.kept ?? {}
    if (!siteState) return
    this.#restorations++
    this.restoring = this.reserveState()
      .then(() => siteState.restore())
      .catch(this.#onDamage)
      .finally(() => this.#restorations--)
  }

  get #ordered(): number {
    return this.#c.transport.orders?.rollbacks?.() ?? 0
  }

  get #savesBest(): boolean {
    return this.#c.checkpoints.kept !== undefined
  }

  get #scoresCandidates(): boolean {
    const { trainer, member } = this.#c
    return this.#savesBest && (member.hosting.best ? trainer.evaluate : trainer.score) !== undefined
  }

  readonly #onDamage = (error: unknown): undefined => void warn(this.#c.telemetry, 'checkpoint-damaged', error)

  readonly #onFailure = (error: unknown): void => warn(this.#c.telemetry, 'checkpoint-failed', error)

  async #onScored(candidate: Candidate, scores: readonly SiteScore[]): Promise<void> {
    // After a rollback, the candidate may have been scored with the local state of the model that replaced it.
    if (candidate.version.rollbacks !== this.#c.history.rollbacks) return
    this.#c.incidents.onScored(scores)
    const standing = this.#best.judge(scores)
    const name = this.#c.member.hosting.best && candidate.model
    if (standing) await this.#store.keep(jointLoss(scores), () => this.#store.write({ ...candidate, name }, standing))
  }

  /** See `BestStore.requireSaved`. */
  requireSaved(): Promise<void> {
    return this.#store.requireSaved()
  }

  async #keepFinal(scores: readonly SiteScore[], standing: Standing): Promise<void> {
    await this.#store.keep(jointLoss(scores), () => this.#saveFinal(standing), { canRetry: true })
  }

  async #saveFinal(standing: Standing): Promise<void> {
    const { common, outcome, history, clock } = this.#c
    const { parameters, step } = await common.freeze()
    try {
      const model = outcome.result?.model ?? (await hashLong(parameters, clock))
      const { version } = history
      const evaluation = this.#c.scorecard.latest
      const shards = outcome.result?.shards
      await this.#store.write({ parameters, model, shards, step, version, evaluation, isFinal: true }, standing)
    } finally {
      release(parameters)
    }
  }

  /**
   * Follows a rollback order, if this site has the ordered model. Only the site at which the order was given has it,
   * and the others fetch it when they find that it prevails.
   */
  async #obey(): Promise<void> {
    const { checkpoints, recovery, trainer } = this.#c
    if (!this.isOrderedBack) return
    const ordered = this.#ordered
    await this.reserveState()
    const model = await checkpoints.kept?.read('rollback')
    const version = model?.progress?.modelVersion
    if (!model || version?.rollbacks !== ordered) return
    const parameters = alignStored(trainer.layout, model.parameters)
    void recovery.rollBack({ parameters, version, step: model.step }, ordered)
  }
}
