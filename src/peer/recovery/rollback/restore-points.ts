import type { Evaluation } from '../../../compute/trainer/trainer.ts'
import { MurmurError, messageOf } from '../../../core/errors.ts'
import type { BestScore, RunReport, SiteScores } from '../../../core/events/run-report.ts'
import { type StateEvent, warn } from '../../../core/events/telemetry.ts'
import { alignStored } from '../../../core/model/aligned-layout.ts'
import { abortable } from '../../../core/time/deadline.ts'
import { hashLong, release } from '../../../core/vectors/long-vector.ts'
import type { CheckpointStore } from '../../../run/checkpoint/checkpoint-store.ts'
import { bareState } from '../../../run/checkpoint/model-state.ts'
import { isTarget } from '../../../run/checkpoint/rollback-target.ts'
import { bestModelText, isClearlyHigher, lossNoise } from '../../../run/records/best-scores.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { predictsTokens } from '../../../run/specification/sites.ts'
import { isFirstOfItsModel } from '../../../run/specification/starts-over.ts'
import type { Candidates } from '../../member/common-model.ts'
import { isOfHosts, type SplitStart } from '../../member/hosting.ts'
import type { ServiceStart, SiteService } from '../../member/services.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import { withLastCheckpointDeadline } from '../../training/recording/last-checkpoint.ts'
import type { MeasuringBudget } from '../../training/report/measuring-budget.ts'
import type { Scorecard } from '../../training/report/scorecard.ts'
import type { Recovery } from '../recovery.ts'
import { BestModel, jointLoss, type SiteScore, type Standing, weightOf } from './best-model.ts'
import type { Incidents } from './incidents.ts'
import { type Candidate, JointScoring } from './joint-scoring.ts'
import { StartingModel } from './starting-model.ts'

interface RestorePointsComponents
  extends SwarmMemberComponents,
    Pick<RunProgress, 'plan' | 'pace' | 'roster' | 'history' | 'common' | 'disclosure' | 'outcome'> {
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

const START: Standing = { losses: {}, presumed: {}, isStart: true }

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
  readonly #scoring: JointScoring
  readonly #start: StartingModel
  /** The latest rollback order for which the site's local state has been set aside. */
  #reserved: { rollbacks: number; done?: Promise<void> }
  /** The number of restorations of the site's local state that are under way. */
  #restorations = 0
  /** The best model that could not be written, until one that is about as good has been. */
  #unsaved: { loss: number; error: unknown; retry: (() => Promise<void>) | undefined } | undefined
  #unwatch: (() => void) | undefined
  readonly #stopped = new AbortController()
  #stopSignal: AbortSignal | undefined

  constructor(components: RestorePointsComponents, run: RunSpecification) {
    const { roster, pace, history } = components
    this.#c = components
    this.#run = run
    this.#reserved = { rollbacks: history.rollbacks }
    this.#best = new BestModel({
      self: components.transport.id,
      isNeeded: peer => pace.sites !== 'replaceable' && !roster.get(peer)?.gone,
    })
    this.#start = new StartingModel({
      ...components,
      save: start => this.#saveInTime(start, START).catch(this.#onFailure),
    })
    this.#scoring = new JointScoring(
      {
        ...components,
        lossBefore: () => this.#lossBefore(components.scorecard.scores),
        // `onRollback` comes only after the site has replaced its model, so that time counts too.
        isBusy: () => this.#restorations > 0 || !components.member.life.hasModel || this.#start.isPending,
        onScored: (...scored) => this.#onScored(...scored),
      },
      run,
    )
  }

  /** Whether the organizer has ordered a rollback that this site has yet to follow. */
  get isOrderedBack(): boolean {
    return this.#ordered > this.#c.history.rollbacks
  }

  /** Whether the run can end with its best model, as far as this site knows. */
  get canDeliver(): boolean {
    return this.#scoresCandidates && this.#mayTell && !this.#scoring.wasTooCostly
  }

  /** Which candidate a site has saved depends on its scores, so a site that withholds them does not name it. */
  get #mayTell(): boolean {
    return this.#scoring.sharesScore || this.#c.roster.sites.length === 0
  }

  async start({ signal, hasRolledBack }: ServiceStart): Promise<void> {
    if (hasRolledBack) this.onRollback()
    const { checkpoints, transport, member, scorecard } = this.#c
    const stored = await checkpoints.kept?.read('best').catch(this.#onDamage)
    const best = stored && isOfHosts(stored, member) ? stored : undefined
    const { validation: losses, scored } = best?.progress ?? {}
    const { presumed = {}, isStart } = scored ?? {}
    // A crash between the two files leaves the loss of an earlier best model, which is nearer than none.
    const own = scorecard.bestLoss === undefined ? {} : { [transport.id]: scorecard.bestLoss }
    if (best && losses) this.#best.current = { step: best.step, losses: { ...own, ...losses }, presumed, isStart }
    if (scorecard.best?.model !== scored?.model) scorecard.best = undefined
    release(stored?.parameters)
    this.#stopSignal = signal
    signal.addEventListener('abort', () => void this.#scoring.stop())
    if (this.#savesBest && !best) await this.#start.capture(signal).catch(this.#onFailure)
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
    await this.#c.checkpoints.kept?.siteState?.dropCandidate().catch(this.#onFailure)
  }

  /** Called when a validation is due. Returns its result, if scoring a candidate for the best model gives that too. */
  onValidationDue(signal: AbortSignal): Promise<Evaluation | undefined> | undefined {
    return this.#scoresCandidates ? this.#scoring.propose(signal) : undefined
  }

  onValidation(evaluation: Evaluation | undefined): void {
    this.#start.onValidation(evaluation, this.#stopped.signal)
  }

  onFinished(): void {
    this.#scoring.onFinished()
  }

  /**
   * Ends the scoring of candidates. Call it after the last validation.
   * @returns what this site may tell the others about the model in best/
   */
  async finalScore(): Promise<BestScore | undefined> {
    await this.stop()
    const { scorecard, history, plan, member, transport } = this.#c
    const { best, latest } = scorecard
    if (!best || !this.#mayTell || !this.#savesBest || member.isLeftOut) return undefined
    const { step, loss, accuracy, rollbacks } = best
    const { isStart } = this.#best.current ?? {}
    // Of a split model only the start is offered: no other earlier model has all its shards stored.
    const { start } = member.hosting
    const model = start ? isStart && start.model : best.model
    if (!model) return undefined
    const finalAccuracy = this.#accuracyOf(latest, isStart)
    // A best model from before a rollback is not offered, unless it was the target: the organizer may have gone back
    // because of what it had learned.
    const isAbandoned =
      !isStart && rollbacks < history.rollbacks && !isTarget(transport.orders?.rollbackTarget?.(), model)
    return {
      model,
      step,
      ...(loss !== null && latest ? { loss, finalLoss: latest.loss } : { loss: null, finalLoss: null }),
      ...(accuracy !== undefined && finalAccuracy !== undefined && { accuracy, finalAccuracy }),
      ...(latest && { noise: lossNoise(latest) }),
      ...(isStart && { isStart }),
      weight: weightOf(this.#run, plan.examples),
      isOffered: !isAbandoned,
    }
  }

  /** Saves the final model if it is the best. The sites that hold it have scored it for the report. */
  async onFinal({ sites, bestModel }: RunReport, signal: AbortSignal): Promise<void> {
    const { start } = this.#c.member.hosting
    if (bestModel && start?.model === bestModel && this.#c.scorecard.best?.model !== bestModel) {
      await this.#keep([], () => this.#saveSplitStart(start, signal), { canRetry: true })
      if (this.#c.scorecard.best?.model !== bestModel) return
    }
    const { best } = this.#c.scorecard
    if (best && best.model === bestModel) return this.#adviseBest(best.step, true, this.#best.current?.isStart)
    if (!this.#savesBest || this.#c.member.isLeftOut) return
    const scores = sites.flatMap(({ id, curve, examples, otherModel, before, after }) => {
      const loss = curve.at(-1)?.[1]
      const weight = weightOf(this.#run, examples)
      return otherModel || !after || loss === undefined
        ? []
        : { peer: id, loss, weight, before: this.#lossBefore({ before, curve }) }
    })
    if ((this.#best.current?.isStart ?? !this.#best.current) && this.#scoring.wasTooCostly)
      this.advice.detail =
        'no best model was kept before the final one: sending one to all sites would have slowed the run'
    const standing = this.#best.judge(scores, { isFinal: true })
    if (standing) await this.#keep(scores, () => this.#saveFinal(standing), { canRetry: true })
    const { current } = this.#best
    if (!current?.isStart) {
      const step = this.#best.stepIfBetter(scores)
      if (step !== undefined) this.#adviseBest(step, false)
    } else if (!standing && scores.length > 0 && !this.#hasGainedAccuracy && (!start || start.model))
      this.#adviseBest(current.step, false, true)
  }

  get #hasGainedAccuracy(): boolean {
    const { best, latest } = this.#c.scorecard
    return (this.#accuracyOf(latest, true) ?? -Infinity) > (best?.accuracy ?? Infinity)
  }

  #adviseBest(step: number, isUsed: boolean, isStart?: true): void {
    const best = { step, isUsed, ...(isStart && { isStart }) }
    this.advice = { detail: bestModelText(best, 'best/'), best }
  }

  /**
   * Returns a site's loss before it trained. The report's `before` may be of more examples than a validation, so only
   * the first validation can stand for the starting model against a candidate.
   */
  #lossBefore({ before, curve }: Pick<SiteScores, 'before' | 'curve'>): number | undefined {
    return (this.#best.current?.isStart && curve[0]?.[1]) ?? before?.loss
  }

  /**
   * Returns the accuracy, if it is meaningful. Guessing the next token of free text says little, so only the accuracy
   * of classes and short answers counts. Against a first run's starting model any accuracy does: random weights may have
   * a lower loss than a model that overfits, and are of no use.
   */
  #accuracyOf(evaluation: Evaluation | undefined, isStart = false): number | undefined {
    const { scoresAnswers, hasLongAnswers } = this.#c.trainer.description
    const counts =
      (isStart && isFirstOfItsModel(this.#run)) || (scoresAnswers ? !hasLongAnswers : !predictsTokens(this.#run))
    return counts && Number.isFinite(evaluation?.metrics.accuracy) ? evaluation?.metrics.accuracy : undefined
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
    return this.#savesBest && this.#c.trainer.score !== undefined && !this.#c.member.hosting.start
  }

  readonly #onDamage = (error: unknown): undefined => void warn(this.#c.telemetry, 'checkpoint-damaged', error)

  readonly #onFailure = (error: unknown): void => warn(this.#c.telemetry, 'checkpoint-failed', error)

  async #onScored(candidate: Candidate, scores: readonly SiteScore[]): Promise<void> {
    // After a rollback, the candidate may have been scored with the local state of the model that replaced it.
    if (candidate.version.rollbacks !== this.#c.history.rollbacks) return
    this.#c.incidents.onScored(scores)
    const standing = this.#best.judge(scores)
    if (standing) await this.#keep(scores, () => this.#saveInTime(candidate, standing))
  }

  /** Saves a better model. A failure is only a warning until the run ends, since a later write may make up for it. */
  async #keep(scores: readonly SiteScore[], save: () => Promise<void>, { canRetry = false } = {}): Promise<void> {
    const loss = jointLoss(scores)
    const makesUp = !this.#unsaved || !isClearlyHigher(loss, this.#unsaved.loss)
    try {
      await save()
      if (makesUp) this.#unsaved = undefined
    } catch (error) {
      this.#onFailure(error)
      if (makesUp) this.#unsaved = { loss, error, retry: canRetry ? save : undefined }
    }
  }

  /**
   * Fails a finished run whose best/ holds a worse model than it should. Call it after the last checkpoint, which waits
   * for disk space, so that the final model can be written again.
   * @throws MurmurError `STORAGE_FAILED`
   */
  async requireSaved(): Promise<void> {
    if (!this.#unsaved) return
    const { error, retry = () => Promise.reject(error) } = this.#unsaved
    await retry().catch((cause: unknown) => {
      const message = `The final model is saved, but the best one could not be written, so best/ lacks it: ${messageOf(cause)}`
      throw new MurmurError({ code: 'STORAGE_FAILED', message, cause })
    })
  }

  async #saveFinal(standing: Standing): Promise<void> {
    const { common, outcome, history, clock } = this.#c
    const { parameters, step } = await common.freeze()
    try {
      const model = outcome.result?.model ?? (await hashLong(parameters, clock))
      const { version } = history
      const evaluation = this.#c.scorecard.latest
      const shards = outcome.result?.shards
      await this.#saveInTime({ parameters, model, shards, step, version, evaluation, isFinal: true }, standing)
    } finally {
      release(parameters)
    }
  }

  /** Saves this peer's share of a split run's starting model under the hash of the whole, which the report names. */
  async #saveSplitStart(start: SplitStart, signal: AbortSignal): Promise<void> {
    const { history, firstStep } = this.#c
    const parameters = this.#savesBest && (await start.ownValues(signal))
    const step = this.#best.current?.step ?? firstStep
    const { model, shards } = start
    if (parameters && model)
      await this.#saveInTime({ parameters, model, shards, step, version: history.version }, START)
  }

  /**
   * Saves a candidate as the best model. Training does not wait for that, but a peer that stops does, so from then on a
   * disk that hangs gets a deadline.
   */
  async #saveInTime(candidate: Candidate, standing: Standing): Promise<void> {
    const saving = this.#save(candidate, standing)
    await abortable(saving, this.#stopped.signal).catch(() =>
      withLastCheckpointDeadline(this.#c, { isFinal: !this.#stopSignal?.aborted }, () => saving),
    )
  }

  async #save(
    { parameters, model, shards, step, version, evaluation, isFinal }: Candidate,
    { losses, presumed, isStart }: Standing,
  ): Promise<void> {
    const { checkpoints, member, transport, scorecard, outcome } = this.#c
    const { sharesScore } = this.#scoring
    // People pass this file on, so a loss that the site withholds is left out, and stored in the scorecard instead.
    const shared = (all: Standing['losses']): Standing['losses'] =>
      Object.fromEntries(Object.entries(all).filter(([peer]) => sharesScore || peer !== transport.id))
    const best = {
      ...bareState(step),
      parameters,
      tokens: member.progress.tokens,
      othersTokens: member.others.counts(),
      hosts: member.hosts,
      progress: {
        sites: [],
        modelVersion: version,
        validation: shared(losses),
        scored: { model, presumed: shared(presumed), ...(isStart && { isStart }) },
        ...(shards && outcome.result && { result: { ...outcome.result, model, shards } }),
      },
    }
    await checkpoints.kept?.writeBest(best, isFinal)
    this.#best.current = { step, losses, presumed, isStart }
    // A split run's starting model is saved a second time, and keeps its scores.
    const known = isStart && shards ? scorecard.best : undefined
    const loss = (isStart ? (evaluation ?? known)?.loss : losses[transport.id]) ?? null
    scorecard.best = {
      model,
      step,
      loss,
      accuracy: known?.accuracy ?? this.#accuracyOf(evaluation, isStart),
      rollbacks: version.rollbacks,
    }
    if (!sharesScore) scorecard.bestLoss = losses[transport.id] ?? presumed[transport.id]
    await scorecard.save()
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
