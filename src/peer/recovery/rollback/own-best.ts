import type { Evaluation } from '../../../compute/trainer/trainer.ts'
import { remember } from '../../../core/math/remember.ts'
import { alignStored } from '../../../core/model/aligned-layout.ts'
import { abortable } from '../../../core/time/deadline.ts'
import { hashLong, release } from '../../../core/vectors/long-vector.ts'
import type { CheckpointStore } from '../../../run/checkpoint/checkpoint-store.ts'
import { copyOf } from '../../../run/checkpoint/model-state.ts'
import { signOf, valueIn } from '../../../run/records/criterion.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import type { Scorecard } from '../../training/report/scorecard.ts'
import { type BestModel, jointLoss, type SiteScore, START } from './best-model.ts'
import type { BestStore } from './best-store.ts'
import type { Candidate, JointScoring } from './joint-scoring.ts'
import { finalScorersOf } from './scorers.ts'

/** The most models that all sites score at the end, and the most hashes that a site of a secure run remembers. */
const MOST = { offers: 4, hashes: 4096 }

/** The milliseconds between two looks at whose turn it is. */
const LOOK_MS = 50

interface OwnBestComponents
  extends SwarmMemberComponents,
    Pick<RunProgress, 'plan' | 'roster' | 'history' | 'common' | 'ownReport' | 'agreement'> {
  checkpoints: CheckpointStore
  member: SwarmMember
  scorecard: Scorecard
  best: BestModel
  store: BestStore
  scoring: JointScoring
}

/**
 * Finds the best model where a user's trainer validates by itself, and must not be asked to during training. Each site
 * keeps the model of its own best validation in best/. At the end, those that seem better than the final model are
 * offered in turn, and all sites score them.
 */
export class OwnBest {
  /** The write of a model, while that is under way. Never rejects. */
  saving: Promise<void> | undefined
  readonly #c: OwnBestComponents
  /** In a secure run, the models that this site has had itself. It scores no others. */
  readonly #hashes = new Map<string, true>()
  #offers = 0
  /** Whether best/ holds a model that all sites have scored at the end. */
  #isJoint = false

  constructor(components: OwnBestComponents) {
    this.#c = components
  }

  /** Whether best/ holds a model that only the trainer has measured, perhaps with other weights such as an average. */
  get isUnconfirmed(): boolean {
    const { agreement, best } = this.#c
    return agreement.validatesItself && !this.#isJoint && !best.current?.isStart && !this.#isTrainersChoice
  }

  /** A lone trainer that would load its best model gets exactly that one. */
  get #isTrainersChoice(): boolean {
    return this.#c.scorecard.scores.criterion?.isStrict === true && this.#c.roster.sites.length === 0
  }

  mayScore(model: string): boolean {
    return this.#offers < MOST.offers && (!this.#c.common.isMasked || this.#hashes.has(model))
  }

  /** Copies the model if this validation is its best so far. The loop waits for that, but not for the write. */
  async onValidated(evaluation: Evaluation, signal: AbortSignal): Promise<void> {
    await this.saving
    const { trainer, scorecard, best, store, common, history, checkpoints, transport, clock } = this.#c
    const { criterion } = scorecard.scores
    const value = valueIn(evaluation, criterion)
    if (value === undefined) return
    const known = criterion?.isStrict && best.current?.isStart ? undefined : scorecard.best?.loss
    const isBetter = typeof known !== 'number' || signOf(criterion) * (value - known) < 0
    if (!isBetter && !common.isMasked) return
    if (scorecard.best) remember(this.#hashes, scorecard.best.model, true, MOST.hashes)
    const { version } = history
    const parameters = await copyOf(trainer, trainer.paged!)
    try {
      const saveState = isBetter && (await checkpoints.kept?.siteState?.prepareCandidate())
      if (saveState) await abortable(saveState(), signal)
    } catch (error) {
      release(parameters)
      throw error
    }
    const save = async (): Promise<void> => {
      const model = await hashLong(parameters, clock)
      remember(this.#hashes, model, true, MOST.hashes)
      const candidate = { parameters, model, step: evaluation.step, version, evaluation }
      if (isBetter) await store.write(candidate, { losses: { [transport.id]: value }, presumed: {} })
    }
    this.saving = store.keep(value, save).finally(() => release(parameters))
  }

  /**
   * Offers this site's best model when it is its turn, and scores the others'. Call it with the final model.
   * @param beats whether the site's own best model is worth delivering in place of one with this value, or of the final one
   * @param waitMs the longest wait for another site while no model is being scored
   */
  async compare(beats: (rival?: number) => boolean, waitMs: number, signal: AbortSignal): Promise<void> {
    const { checkpoints, trainer, scorecard, scoring, best, transport, ownReport } = this.#c
    const isKnown = finalScorersOf(this.#c).length === 0 && !this.isUnconfirmed
    // Another site's model may replace the file before it is this site's turn.
    const stored = !isKnown && beats() ? await checkpoints.kept?.read('best') : undefined
    const parameters =
      stored &&
      (await copyOf(trainer, alignStored(trainer.layout, stored.parameters)).finally(() => release(stored.parameters)))
    const own = parameters && { ...scorecard.best!, parameters, isStart: best.current?.isStart }
    try {
      scoring.onTrainingOver()
      if (own) await this.#awaitOffers(peer => peer < transport.id, waitMs, signal)
      const isBeaten =
        this.#isJoint && (scorecard.best?.model === own?.model || !beats(scorecard.best?.loss ?? undefined))
      if (own && !isBeaten && this.#offers < MOST.offers) await scoring.offerKept(own)
    } finally {
      release(parameters)
      ownReport.tell({ hasOffered: true })
      ownReport.publish()
    }
    await this.#awaitOffers(() => true, waitMs, signal)
  }

  /** Judges a model that a site has offered at the end. The first has to beat the starting model. */
  async onScored(candidate: Candidate, scores: readonly SiteScore[], isStart: boolean): Promise<void> {
    const { best, store } = this.#c
    this.#offers++
    if (best.isUseless(scores)) return
    const { current } = best
    if (!this.#isJoint) best.current = { ...START, step: 0 }
    const standing = isStart && !this.#isJoint ? START : best.judge(scores)
    best.current = current
    if (!standing) return
    await store.keep(jointLoss(scores), async () => {
      await store.write(candidate, standing)
      this.#isJoint = true
    })
  }

  async #awaitOffers(among: (peer: string) => boolean, waitMs: number, signal: AbortSignal): Promise<void> {
    const { clock, roster, scoring } = this.#c
    const mayOffer = (peer: string): boolean => {
      const { hasFinished, report } = roster.get(peer)!
      return among(peer) && Boolean(hasFinished) && !report?.hasOffered && !report?.result
    }
    for (let idleSince = clock.now(); clock.now() - idleSince < waitMs; await clock.sleep(LOOK_MS, signal)) {
      if (scoring.isScoring) idleSince = clock.now()
      else if (!finalScorersOf(this.#c).some(mayOffer)) return
    }
  }
}
