import type { Evaluation } from '../../../compute/trainer/trainer.ts'
import { sha256Of } from '../../../core/bytes/sha256.ts'
import { MurmurError } from '../../../core/errors.ts'
import type { Criterion, ShardResult } from '../../../core/events/run-report.ts'
import { warn } from '../../../core/events/telemetry.ts'
import { MOST_AUTHORS, type ModelVersion } from '../../../core/model/model-version.ts'
import { abortable, settledDeadline } from '../../../core/time/deadline.ts'
import { progressClock } from '../../../core/time/progress-clock.ts'
import { copyLong, hashLong, type LongSource, type LongVector, release } from '../../../core/vectors/long-vector.ts'
import { sharedFloats } from '../../../core/vectors/parameters.ts'
import { receiveMessage, sendMessage } from '../../../network/messages.ts'
import { inTime } from '../../../network/request.ts'
import type { Channel, PeerId } from '../../../network/transport.ts'
import type { CheckpointStore } from '../../../run/checkpoint/checkpoint-store.ts'
import { valueIn } from '../../../run/records/criterion.ts'
import { runId } from '../../../run/specification/run-id.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import type { Candidates, Origin } from '../../member/common-model.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import type { MeasuringBudget } from '../../training/report/measuring-budget.ts'
import { type SiteScore, weightOf } from './best-model.ts'
import {
  CANDIDATE_PROTOCOL,
  MOST_PAUSE_MS,
  type Offer,
  offerSchema,
  receiveCandidate,
  resultSchema,
} from './candidate-protocol.ts'
import { ScorePoll } from './score-poll.ts'
import { awaitsLateWork, finalScorersOf, scorersOf } from './scorers.ts'
import { ScoringBudget } from './scoring-budget.ts'

/** The milliseconds between two checks of whether a site is still there. */
const MS = { look: 2000 }

/** While no values are being sent, the others get `ms` to score, plus `times` as long as the proposer took. */
const PATIENCE = { ms: 120_000, times: 10 }

/** The number of validations that a site lets pass for each site with a lower id, before it proposes in their place. */
const TURNS = 2

/** A finished site offers its last model so often, and after so many milliseconds again, if others were busy with theirs. */
const LAST = { offers: 3, againMs: 3000 }

const OVER = new MurmurError({ code: 'CANCELLED', message: 'Training is over' })

/** A snapshot of the parameters that may become the best model, and this site's step and version at that time. */
export interface Candidate {
  parameters: LongSource
  /** The hash of the parameters. */
  model: string
  /** The name by which the hosts of a split model know this candidate. @default the model is whole */
  name?: string | undefined
  step: number
  version: ModelVersion
  /** What this site measured for the parameters, if it has validation data. */
  evaluation?: Evaluation | undefined
  /** The shards of a split model, once they are known. `parameters` are then this peer's, and `model` names the whole. */
  shards?: readonly ShardResult[] | undefined
  /** Whether this is the model that the run has ended with. @default false */
  isFinal?: boolean
}

/** How a site offers a candidate. */
interface Proposal {
  others: readonly PeerId[]
  /** When the site began to prepare it. */
  began: number
  isLast?: true
  kept?: Offer['kept']
}

interface ScoringComponents
  extends SwarmMemberComponents,
    Pick<RunProgress, 'plan' | 'roster' | 'history' | 'common' | 'disclosure' | 'agreement'> {
  checkpoints: CheckpointStore
  budget: MeasuringBudget
  candidates: Candidates
  member: SwarmMember
  criterion(): Criterion | null | undefined
  /** Whether this site scores that model, which another has kept as its best. */
  mayScoreKept(model: string): boolean
  /** Returns the site's value of the criterion before it trained. */
  lossBefore(): number | undefined
  /** Whether the site's local state may still be that of a model which it has given up, or is being saved. */
  isBusy(): boolean
  /** Called with each candidate that counts. The candidate's parameters stay valid until the promise resolves. */
  onScored(candidate: Candidate, scores: readonly SiteScore[], kept: Offer['kept']): Promise<void>
}

/**
 * Has all sites score the same snapshot of the parameters on their own validation data, to find the run's best model.
 * One site proposes a candidate and the others answer, one candidate at a time. Training never waits for another site's
 * score.
 *
 * No peer holds a split model. There each host copies its own shards when the offer comes, and the sites then validate
 * the model in training, which is at most a few steps further.
 */
export class JointScoring {
  /** Whether a candidate was too large to send. */
  wasTooCostly = false
  readonly #c: ScoringComponents
  readonly #run: RunSpecification
  readonly #budget: ScoringBudget
  #trained = new AbortController()
  /** Resolves when the site holds its final model, or has stopped. */
  readonly #over = Promise.withResolvers<void>()
  #isOver = false
  readonly #stopped = new AbortController()
  #current: Promise<void> | undefined
  /**
   * The built-in trainer's buffer for candidates. It is reused, because memory that two threads share is freed late.
   */
  #vector: Float32Array | undefined
  /** The number of validations since another site's last offer. */
  #passed = 0
  /** The sites that did not score this site's last candidate. */
  #missed: readonly PeerId[] = []
  /** The sites whose last model this one has scored. */
  readonly #scoredLast = new WeakSet<object>()

  constructor(components: ScoringComponents, run: RunSpecification) {
    this.#c = components
    this.#run = run
    this.#budget = new ScoringBudget(
      components,
      () => components.member.averaging.averager.counters.bytesSent,
      run.steps,
    )
  }

  /** Begins to answer other sites' offers. */
  async start(): Promise<void> {
    await this.#c.transport.handle(CANDIDATE_PROTOCOL.id, async (channel, signal) => {
      const { clock, history, roster } = this.#c
      const offer = await inTime(clock, CANDIDATE_PROTOCOL, channel.peer, signal, inner =>
        receiveMessage(channel, offerSchema, inner),
      )
      const fits = offer.run === runId(this.#run) && offer.rollbacks === history.rollbacks
      if (!fits || !finalScorersOf(this.#c, roster.sites).includes(channel.peer)) return
      if (offer.kept) await abortable(this.#over.promise, signal).then(() => this.#current)
      const isWelcome = offer.kept
        ? this.#c.mayScoreKept(offer.model)
        : !this.#c.agreement.validatesItself && !this.#isOver
      if (!isWelcome || !this.#isFree) return
      const site = roster.get(channel.peer)!
      // Each site's last model is scored once, whatever the budget says.
      if (this.#budget.pauseMs > 0 && !offer.kept) {
        if (!offer.isLast || this.#scoredLast.has(site)) return
        this.#scoredLast.add(site)
      }
      await this.#withVector(values =>
        this.#whilePresent(channel.peer, inner => this.#answer(channel, offer, values, inner)),
      )
    })
  }

  /**
   * Called after the last step. A site that has to wait for others' late work offers its model, which that work may
   * spoil, and goes on scoring theirs. The hosts of a split model always go on, since no candidate is complete without them.
   */
  onFinished(): void {
    const { telemetry, common } = this.#c
    // The sites of a secure run can score only a mean, for which a finished site has no partners.
    if (!awaitsLateWork(this.#c) || common.isMasked || this.#c.agreement.validatesItself) {
      if (!this.#isSplit) this.onEnding()
      return
    }
    this.#offerLast().catch((error: unknown) => {
      if (!this.#trained.signal.aborted) warn(telemetry, 'evaluation-failed', error)
    })
  }

  async #offerLast(): Promise<void> {
    const { clock, transport } = this.#c
    const { signal } = this.#trained
    for (let offers = 0, counts = false; !counts && offers < LAST.offers; offers++) {
      const rank = scorersOf(this.#c).filter(peer => peer < transport.id).length
      // Sites that finish together would otherwise refuse each other every time.
      if (offers > 0) await clock.sleep(LAST.againMs * (1 + rank), signal)
      await this.#current
      const others = scorersOf(this.#c)
      if (!this.#isFree || others.length >= MOST_AUTHORS) continue
      await this.#withVector(async values => {
        const score = () => this.#score(values, true)
        counts = await this.#offer(values, { others, began: clock.now(), isLast: true }, score)
      })
    }
  }

  /** Stops scoring, because the ending needs the trainer. A candidate that this site has already scored may still be decided. */
  onEnding(): void {
    this.#trained.abort(OVER)
  }

  /** Begins to score the models that sites have kept as their best. Call it when the trainer holds the final model. */
  onTrainingOver(): void {
    if (!this.#stopped.signal.aborted) this.#trained = new AbortController()
    this.#isOver = true
    this.#over.resolve()
  }

  get isScoring(): boolean {
    return this.#current !== undefined
  }

  /** Has all sites score the model that this one has kept as its best. */
  async offerKept({
    parameters,
    model,
    step,
    isStart,
  }: NonNullable<Offer['kept']> & { parameters: LongVector; model: string }): Promise<void> {
    const proposal = { others: finalScorersOf(this.#c), began: this.#c.clock.now(), kept: { step, isStart } }
    if (!this.#isFree || proposal.others.length >= MOST_AUTHORS) return
    await this.#withVector(async values => {
      await copyLong(values, parameters)
      await this.#lead({ parameters: values, model, step }, proposal, () => this.#score(values))
    })
  }

  async stop(): Promise<void> {
    this.onEnding()
    this.#over.resolve()
    this.#stopped.abort(OVER)
    await this.#current
  }

  /**
   * Proposes a candidate, if it is this site's turn and all sites can afford it. Call it when a validation is due.
   * @returns the candidate's evaluation, if that also serves as the validation which is due
   */
  propose(signal: AbortSignal): Promise<Evaluation | undefined> | undefined {
    const { trainer, transport, plan, roster, telemetry, clock } = this.#c
    if (!this.#isFree || !this.#budget.haveAllTime || plan.done >= 1) return undefined
    const others = scorersOf(this.#c)
    const copies = this.#isSplit ? 0 : this.#c.candidates.candidateSource(others.length).copies
    if (others.length >= MOST_AUTHORS || (copies > 0 && 4 * trainer.layout.length * copies > this.#budget.bytes)) {
      this.wasTooCostly = true
      return undefined
    }
    const earlier = others.filter(peer => peer < transport.id && !roster.get(peer)?.hostsLaterShard)
    if (this.#passed++ < TURNS * earlier.length) return undefined
    let validation: Promise<Evaluation | undefined> | undefined
    this.#withVector(async values => {
      const score = (): Promise<Evaluation | undefined> => {
        // A user's loop comes to rest only some steps later, and its validation must not wait for that.
        if (trainer.paged) return this.#score(values, true)
        validation = this.#isSplit ? trainer.evaluate!(signal) : trainer.score!(values, { captures: true }, signal)
        return validation
      }
      await this.#offer(values, { others, began: clock.now() }, score)
    }).catch((error: unknown) => {
      if (!this.#trained.signal.aborted && !validation) warn(telemetry, 'evaluation-failed', error)
    })
    return validation
  }

  /**
   * Copies a candidate into `parameters`, and has all sites score it.
   * @param scoreOwn measures the trainer's parameters, and copies them too unless the model is split
   * @returns whether the candidate has counted
   */
  async #offer(
    parameters: LongVector,
    proposal: Proposal,
    scoreOwn: () => Promise<Evaluation | undefined>,
  ): Promise<boolean> {
    const { member, candidates, transport, clock } = this.#c
    if (this.#isSplit) {
      const { step } = member.progress
      const model = sha256Of(`${transport.id} ${step} ${clock.date()}`)
      // The offer leaves at once, so that the other hosts copy their shards before this site's next steps change them.
      const scored = Promise.all([this.#copyShards(parameters), scoreOwn()]).then(([, evaluation]) => evaluation)
      return await this.#lead({ parameters, model, step }, proposal, () => scored)
    }
    const { isOwn } = candidates.candidateSource(proposal.others.length)
    if (!isOwn && !(await this.#prepare())) return false
    const known = isOwn ? await scoreOwn() : undefined
    if (isOwn && !Number.isFinite(known?.loss)) return false
    const { step } = known ?? member.progress
    const { version } = this.#c.history
    const origin = known ? {} : await candidates.copyCandidate(parameters, {}, this.#stopped.signal)
    const model = await hashLong(parameters, clock)
    const score = async () => known ?? (await this.#score(parameters))
    return await this.#lead({ parameters, model, step, version, origin }, proposal, score)
  }

  /** Copies this peer's shards of a split model. Under `sparse` those are the values that their hosts share. */
  async #copyShards(into: LongVector): Promise<void> {
    const { trainer, candidates } = this.#c
    const { signal } = this.#stopped
    if (candidates.candidateSource(0).isOwn) await trainer.snapshot(0, into as Float32Array<SharedArrayBuffer>, signal)
    else await candidates.copyCandidate(into, {}, signal)
  }

  /** Makes all sites hold a recent model. Returns false if this site has replaced its model meanwhile. */
  async #prepare(): Promise<boolean> {
    const bytes = await this.#c.candidates.prepareCandidate(this.#trained.signal)
    if (bytes) this.#budget.spendBytes(bytes)
    return bytes !== undefined
  }

  /**
   * Whether this site tells others its scores. A secure run scores only its common mean. Elsewhere a member chooses the
   * parameters, and could probe the validation data with them, so a stricter rule applies.
   */
  get sharesScore(): boolean {
    return this.#c.disclosure.allows(this.#c.common.isMasked ? 'validation' : 'candidates')
  }

  get #isFree(): boolean {
    return !this.#current && !this.#trained.signal.aborted && !this.#c.member.isLeftOut && !this.#c.isBusy()
  }

  get #isSplit(): boolean {
    return this.#c.member.hosting.best !== undefined
  }

  /** Runs a task with a buffer for a candidate. No other candidate is accepted until the task ends. */
  #withVector(task: (values: LongVector) => Promise<void>): Promise<void> {
    const { trainer } = this.#c
    if (!trainer.scratch) this.#vector ??= sharedFloats(trainer.layout.length)
    const values = this.#vector ?? trainer.scratch!(trainer.layout.length)
    const running = task(values).finally(() => {
      release(values)
      this.#current = undefined
    })
    // The caller gets the error through `running`. `#current` only tells when the task is over.
    this.#current = running.catch(() => {})
    return running
  }

  /**
   * Offers a candidate to the other sites, collects their scores, and tells them the result.
   * @param score returns this site's evaluation
   * @returns whether the candidate has counted
   */
  async #lead(
    copy: Pick<Candidate, 'model' | 'step'> & {
      parameters: LongVector
      version?: ModelVersion
      origin?: Origin | undefined
    },
    { others, began, isLast, kept }: Proposal,
    score: () => Promise<Evaluation | undefined>,
  ): Promise<boolean> {
    const { member, history, clock } = this.#c
    const { parameters, model, step, origin, version = history.version } = copy
    const offer = { run: runId(this.#run), model, rollbacks: version.rollbacks, ...origin, ...(isLast && { isLast }) }
    const poll = this.#poll(others, { ...offer, ...(kept && { kept }) }, parameters)
    const giveUp = async (error: unknown): Promise<never> => {
      await poll.close({ pauseMs: 0 })
      throw error
    }
    const evaluation = await score().catch(giveUp)
    const own = this.#ownScore(evaluation)
    const answers = await poll.answers(Math.ceil(PATIENCE.ms + PATIENCE.times * (clock.now() - began)))
    const missed = others.filter(peer => !answers.has(peer))
    // All sites should save the same best model, so a candidate that a site missed does not count. But a site that
    // never answers must not block the rest, so a second miss in a row is tolerated.
    const isShared = missed.every(peer => this.#missed.includes(peer)) && 2 * missed.length <= others.length
    const { best } = member.hosting
    const counts = isShared && (!best || (own.length > 0 && best.isCoveredBy([...answers.keys()])))
    this.#missed = missed
    const theirs = [...answers].flatMap(([peer, { score }]) => (score ? { ...score, peer } : []))
    const pauseMs = Math.max(this.#budget.pauseMs, ...[...answers.values()].map(answer => answer.pauseMs))
    this.#budget.onOthersPause(pauseMs)
    await poll.close({ scores: counts ? [...(this.sharesScore ? own : []), ...theirs] : undefined, pauseMs })
    if (counts) await this.#c.onScored({ parameters, model, step, version, evaluation }, [...own, ...theirs], kept)
    else this.#passed = 0
    return counts
  }

  #poll(others: readonly PeerId[], offer: Offer, values: LongVector): ScorePoll {
    // A site that waits for others has its link to spare, and a trainer that would load its best model has asked for it.
    const mostBytes = offer.isLast || this.#c.criterion()?.isStrict ? Infinity : this.#budget.bytes / others.length
    const affords = (bytes: number): boolean => {
      if (bytes <= mostBytes) this.#budget.spendBytes(bytes)
      else this.wasTooCostly = true
      return bytes <= mostBytes
    }
    const whilePresent = this.#whilePresent.bind(this)
    return new ScorePoll({ ...this.#c, layout: this.#c.trainer.layout, affords, whilePresent }, others, offer, values)
  }

  /** Fetches and scores another site's candidate, and learns all sites' scores. */
  async #answer(channel: Channel, offer: Offer, values: LongVector, signal: AbortSignal): Promise<void> {
    const { member, history, common, roster, clock, trainer, transport } = this.#c
    const { model, kept } = offer
    const { step } = kept ?? member.progress
    const { version } = history
    this.#passed = 0
    const holds = kept ? 'nothing' : await this.#copyOffered(values, offer, signal)
    // A secure run scores only the common mean: the loss of parameters that one member has chosen could tell that
    // member about this site's data.
    if (common.isMasked && holds !== 'all' && !kept) return
    const moving = progressClock(clock, () => channel.bytesReceived)
    await settledDeadline(moving, PATIENCE.ms, 'fetching a candidate', signal, inner =>
      receiveCandidate({ channel, clock, layout: trainer.layout }, { values, model, holds }, inner),
    )
    const evaluation = await this.#score(values)
    const own = this.#ownScore(evaluation)
    await sendMessage(channel, { score: this.sharesScore ? own[0] : undefined, pauseMs: this.#budget.pauseMs }, signal)
    const result = await receiveMessage(channel, resultSchema, signal)
    this.#budget.onOthersPause(result.pauseMs)
    const theirs = result.scores?.filter(({ peer }) => peer !== transport.id && roster.get(peer))
    if (theirs)
      await this.#c.onScored({ parameters: values, model, step, version, evaluation }, [...own, ...theirs], kept)
  }

  /** Copies what this peer has of another site's candidate, and returns how much that is. */
  async #copyOffered(values: LongVector, offer: Offer, signal: AbortSignal): Promise<'all' | 'some' | 'nothing'> {
    if (this.#isSplit) return await this.#copyShards(values).then(() => 'all' as const)
    if (!(await this.#c.candidates.copyCandidate(values, offer, signal))) return 'nothing'
    return (await hashLong(values, this.#c.clock)) === offer.model ? 'all' : 'some'
  }

  async #score(values: LongVector, captures = false): Promise<Evaluation | undefined> {
    const { trainer, checkpoints, member } = this.#c
    if (this.#isSplit)
      return member.hasText ? await this.#budget.spendTime(() => trainer.evaluate!(this.#trained.signal)) : undefined
    const init = { captures, isOver: this.#isOver, whileHeld: await checkpoints.kept?.siteState?.prepareCandidate() }
    return await this.#budget.spendTime(() => trainer.score!(values, init, this.#trained.signal))
  }

  /** Returns this site's score as a list of one, or an empty list if it has no finite value of its criterion. */
  #ownScore(evaluation: Evaluation | undefined): SiteScore[] {
    const { transport, plan } = this.#c
    const loss = valueIn(evaluation, this.#c.criterion())
    if (loss === undefined) return []
    const weight = weightOf(this.#run, plan.examples)
    return [{ peer: transport.id, loss, weight, before: this.#c.lossBefore() }]
  }

  /**
   * Runs a task with a signal that fires when the peer is gone. The deadline is very long otherwise, because a large
   * model may take hours to reach all sites.
   */
  #whilePresent(peer: PeerId, task: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { clock, member } = this.#c
    const sleep = async (ms: number, over?: AbortSignal): Promise<void> => {
      for (let left = ms; left > 0 && member.membership.get(peer); left -= MS.look) await clock.sleep(MS.look, over)
    }
    return settledDeadline({ sleep }, MOST_PAUSE_MS, 'scoring a candidate', this.#stopped.signal, task)
  }
}
