import type { Evaluation } from '../../../compute/trainer/trainer.ts'
import { discard } from '../../../core/debug-log.ts'
import { MurmurError, messageOf } from '../../../core/errors.ts'
import { warn } from '../../../core/events/telemetry.ts'
import { abortable } from '../../../core/time/deadline.ts'
import { release } from '../../../core/vectors/long-vector.ts'
import type { CheckpointStore } from '../../../run/checkpoint/checkpoint-store.ts'
import { bareState } from '../../../run/checkpoint/model-state.ts'
import { START_CANDIDATE } from '../../../run/checkpoint/shard-claims.ts'
import { isClearlyWorse } from '../../../run/records/best-scores.ts'
import { isLoss, signOf, valueIn } from '../../../run/records/criterion.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { predictsTokens } from '../../../run/specification/sites.ts'
import { isFirstOfItsModel } from '../../../run/specification/starts-over.ts'
import { isOfHosts } from '../../member/hosting.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import { withLastCheckpointDeadline } from '../../training/recording/last-checkpoint.ts'
import type { Scorecard } from '../../training/report/scorecard.ts'
import type { BestModel, Standing } from './best-model.ts'
import type { Candidate } from './joint-scoring.ts'

interface BestStoreComponents extends SwarmMemberComponents, Pick<RunProgress, 'outcome'> {
  checkpoints: CheckpointStore
  member: SwarmMember
  scorecard: Scorecard
  best: BestModel
  /** Whether this site tells others its scores of candidates. */
  sharesScore(): boolean
  /** Fires when the scoring of candidates has ended. */
  stopped: AbortSignal
}

/** Writes models into best/, and remembers across restarts if that folder lacks the one that it should hold. */
export class BestStore {
  readonly #c: BestStoreComponents
  readonly #run: RunSpecification
  /** Writes the model again that `scorecard.unsaved` is about, if this session still has it. */
  #retry: (() => Promise<void>) | undefined
  #stopSignal: AbortSignal | undefined

  constructor(components: BestStoreComponents, run: RunSpecification) {
    this.#c = components
    this.#run = run
  }

  /**
   * Takes up the best model of an earlier session, and returns whether there is one.
   * @param signal the user's wish to stop
   */
  async open(signal: AbortSignal): Promise<boolean> {
    const { checkpoints, transport, member, scorecard, telemetry } = this.#c
    this.#stopSignal = signal
    const stored = await checkpoints.kept
      ?.read('best')
      .catch(error => void warn(telemetry, 'checkpoint-damaged', error))
    const best = stored && isOfHosts(stored, member) ? stored : undefined
    const { validation: losses, scored } = best?.progress ?? {}
    const { presumed = {}, isStart, candidate } = scored ?? {}
    // A crash between the two files leaves the loss of an earlier best model, which is nearer than none.
    const own = scorecard.bestLoss === undefined ? {} : { [transport.id]: scorecard.bestLoss }
    if (best && losses)
      this.#c.best.current = { step: best.step, losses: { ...own, ...losses }, presumed, isStart, candidate }
    if (scorecard.best?.model !== scored?.model) scorecard.best = undefined
    release(stored?.parameters)
    return best !== undefined
  }

  /**
   * Returns the accuracy, if it is meaningful. Guessing the next token of free text says little, so only the accuracy
   * of classes and short answers counts. Against a first run's starting model any accuracy does: random weights may have
   * a lower loss than a model that overfits, and are of no use.
   */
  accuracyOf(evaluation: Evaluation | undefined, isStart = false): number | undefined {
    const { scoresAnswers, hasLongAnswers } = this.#c.trainer.description
    // The accuracy must not overrule a metric that the script has declared.
    if (!isLoss(this.#c.scorecard.scores.criterion)) return undefined
    const counts =
      (isStart && isFirstOfItsModel(this.#run)) || (scoresAnswers ? !hasLongAnswers : !predictsTokens(this.#run))
    return counts && Number.isFinite(evaluation?.metrics.accuracy) ? evaluation?.metrics.accuracy : undefined
  }

  /**
   * Saves a better model. A failure is only a warning until the run ends, since a later write may make up for it.
   * @param loss the sites' joint loss with that model; undefined if no other can be better
   * @param save calls `write`
   */
  async keep(loss: number | undefined, save: () => Promise<void>, { canRetry = false } = {}): Promise<void> {
    const { scorecard, telemetry } = this.#c
    const { unsaved } = scorecard
    const { criterion } = scorecard.scores
    const makesUp =
      loss === undefined || unsaved?.loss === undefined || !isClearlyWorse(loss, unsaved.loss, { criterion })
    try {
      await save()
      if (makesUp && unsaved) await this.#note(undefined)
    } catch (error) {
      warn(telemetry, 'checkpoint-failed', error)
      // The lowest loss counts, or a slow rise would make up for it in many small steps.
      const lowest =
        loss === undefined ? undefined : (signOf(criterion) > 0 ? Math.min : Math.max)(loss, unsaved?.loss ?? loss)
      if (makesUp) await this.#note({ loss: lowest, cause: messageOf(error) }, canRetry ? save : undefined)
    }
  }

  /** Notes that the best model of a split run cannot be put together, and why. */
  async lose(loss: number, cause: string): Promise<void> {
    if (!this.#c.scorecard.unsaved) await this.#note({ loss, cause, isLost: true })
  }

  async #note(unsaved: Scorecard['unsaved'], retry?: () => Promise<void>): Promise<void> {
    this.#c.scorecard.unsaved = unsaved
    this.#retry = retry
    // On a full disk this fails too, and the next checkpoint makes up for it.
    await this.#c.scorecard.save().catch(discard('noting what best/ lacks'))
  }

  /**
   * Fails a finished run whose best/ holds a worse model than it should. Call it after the last checkpoint, which waits
   * for disk space, so that the final model can be written again.
   * @throws MurmurError `STORAGE_FAILED`, `STATE_UNAVAILABLE`
   */
  async requireSaved(): Promise<void> {
    const { scorecard } = this.#c
    if (this.#retry) await this.keep(scorecard.unsaved?.loss, this.#retry)
    if (!scorecard.unsaved) return
    const { cause, isLost } = scorecard.unsaved
    const problem = isLost ? 'it is clearly worse than the best one, and' : 'the best one could not be written, so'
    const message = `The final model is saved, but ${problem} best/ lacks it: ${cause}`
    throw new MurmurError({ code: isLost ? 'STATE_UNAVAILABLE' : 'STORAGE_FAILED', message })
  }

  /**
   * Writes a candidate as the best model. Training does not wait for that, but a peer that stops does, so from then on
   * a disk that hangs gets a deadline.
   */
  async write(candidate: Candidate, standing: Standing): Promise<void> {
    const saving = this.#write(candidate, standing)
    await abortable(saving, this.#c.stopped).catch(() =>
      withLastCheckpointDeadline(this.#c, { isFinal: !this.#stopSignal?.aborted }, () => saving),
    )
  }

  async #write(
    { parameters, model, shards, name, step, version, evaluation, isFinal }: Candidate,
    { losses, presumed, isStart }: Standing,
  ): Promise<void> {
    const { checkpoints, member, transport, scorecard, outcome } = this.#c
    const sharesScore = this.#c.sharesScore()
    const candidate = isStart && member.hosting.best ? START_CANDIDATE : name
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
        scored: { model, presumed: shared(presumed), ...(isStart && { isStart }), ...(candidate && { candidate }) },
        ...(shards && outcome.result && { result: { ...outcome.result, model, shards } }),
      },
    }
    await checkpoints.kept?.writeBest(best, isFinal)
    // A split model is saved a second time at the end, and keeps its scores unless it was measured again.
    const known = candidate && candidate === this.#c.best.current?.candidate ? scorecard.best : undefined
    this.#c.best.current = { step, losses, presumed, isStart, candidate }
    const measured = evaluation ? valueIn(evaluation, scorecard.scores.criterion) : known?.loss
    const loss = (isStart || candidate ? measured : losses[transport.id]) ?? null
    const accuracy = this.accuracyOf(evaluation, isStart) ?? known?.accuracy
    scorecard.best = { model, step, loss, accuracy, rollbacks: version.rollbacks }
    if (!sharesScore) scorecard.bestLoss = losses[transport.id] ?? presumed[transport.id]
    await scorecard.save()
  }
}
