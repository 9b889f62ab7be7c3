import type { Evaluation, StepReport } from '../compute/trainer/trainer.ts'
import { discard } from '../core/debug-log.ts'
import { isErrorCode } from '../core/errors.ts'
import { median } from '../core/median.ts'
import { SingleFlight } from '../core/single-flight.ts'
import { type StateEvent, warn } from '../core/telemetry.ts'
import type { WarningReason } from '../core/warnings.ts'
import type { SharedMoments } from '../exchange/averager.ts'
import type { Status } from '../network/membership/status.ts'
import type { PeerId } from '../network/transport.ts'
import { type AsideFolder, type CheckpointStore, pagedStore } from '../run/checkpoint/checkpoint-store.ts'
import type { ModelState } from '../run/checkpoint/model-state.ts'
import { requireRoom } from '../run/specification/peer-limit.ts'
import { runId } from '../run/specification/run-id.ts'
import type { CommonModel } from './common-model/common-model.ts'
import { familyOf } from './common-model/family.ts'
import { saveWhenThereIsSpace } from './ending/await-space.ts'
import { endRun } from './ending/end-run.ts'
import { type FinishInit, lingerMs } from './ending/finish.ts'
import { Keepers } from './ending/keeping/keepers.ts'
import { Steering } from './ending/steering/steering.ts'
import { Recovery } from './recovery/recovery.ts'
import { Incidents } from './recovery/rollback/incidents.ts'
import { RestorePoints } from './recovery/rollback/restore-points.ts'
import type { AveragingSite } from './shards/hosting/hosted-averaging.ts'
import { type CollectionComponents, PartCollection } from './shards/hosting/part-collection.ts'
import type { PartSite } from './shards/hosting/part-hosting.ts'
import { SplitModel } from './shards/hosting/split-model.ts'
import { warnIfRelayed } from './starting/connection/relay-warning.ts'
import { withSparseState } from './starting/connection/sparse-state.ts'
import { VersionWatch } from './starting/connection/version-watch.ts'
import { warnIfAlone } from './starting/connection/warn-if-alone.ts'
import { SwarmMember } from './swarm-member.ts'
import type { Throttle } from './training/limits/cpu-throttle.ts'
import { nextReason, type PauseReason, untilPause } from './training/limits/pauses.ts'
import { awaitExperts, awaitQuorum } from './training/progress/await-start.ts'
import { contributionOf } from './training/progress/contribution.ts'
import type { PrivacyBudget } from './training/progress/privacy-budget.ts'
import { ProgressMeter } from './training/progress/progress-meter.ts'
import { RunLength } from './training/progress/run-length.ts'
import { RunProgress } from './training/progress/run-progress.ts'
import { quorumWaiver } from './training/progress/start-rule.ts'
import { stragglerPolicy } from './training/progress/straggler-policy.ts'
import { CheckpointWriter } from './training/recording/checkpoint-writer.ts'
import { withLastCheckpointDeadline } from './training/recording/last-checkpoint.ts'
import { withTransferEvents } from './training/recording/transfers.ts'
import { Scorecard, type ScorecardComponents, type ScorecardInit } from './training/report/scorecard.ts'
import { Validation } from './training/report/validation.ts'
import { confined } from './training/secure/boundary.ts'

export interface PeerComponents extends CollectionComponents, ScorecardComponents {
  checkpoints: CheckpointStore
  /** Of a peer that protects its data: it stops when the budget is spent. */
  privacy?: PrivacyBudget | undefined
  /** Asked every second. @default it never pauses */
  pauseReason?: PauseReason | undefined
  /** Runs each step. @default steps follow each other at once */
  throttle?: Throttle | undefined
}

export interface PeerInit extends ScorecardInit, FinishInit {
  /**
   * Peers, this one included, that must hold the swarm's parameters before the first step. The wait ends after one minute, or after 30
   * minutes in a run with a base or a user's loop. Must be >= 1. @default 1
   */
  quorum?: number
  /** Replaces `quorum` during the wait, where an organizer learns that sites cannot come. */
  currentQuorum?: (() => number) | undefined
  /** Which optimizer moments it sends to partners, where sites train together. @default 'both' */
  moments?: SharedMoments | undefined
  /** Fewer peers do not begin the run, and fail with `TIMED_OUT`. @default 1 */
  minSites?: number | undefined
  /** Seconds to wait for the quorum instead. */
  waitTimeout?: number | undefined
  /** Others are there already, as far as it knows: says so if it finds none. @default false */
  joins?: boolean | undefined
  /** Whether it has room for another part of the model, and may leave a crowded one for it. @default it stays */
  moves?: ((part: number) => boolean) | undefined
}

export interface Peer {
  /**
   * Joins, trains, averages, writes checkpoints; resolves when the run is over or the signal fired, after a polite
   * leave. Resolves early with the index of the part that needs this peer more than its own, if it may move there.
   * @throws MurmurError `STATE_UNAVAILABLE`, `PROTOCOL_MISMATCH`, `TRAINER_FAILED`, `VALUES_INVALID`, `STORAGE_FAILED`
   */
  run(signal: AbortSignal): Promise<number | undefined>
}

/** The same peer on a real mesh, in one process and in virtual time: the components decide. @throws MurmurError `USAGE`, `TOPOLOGY_IMPOSSIBLE` */
export function createPeer(components: PeerComponents, init: PeerInit): Peer & Pick<Recovery, 'rollBack'> {
  requireRoom(init.specification, init.quorum ?? 1)
  const transport = withSparseState(confined(components.transport, init.specification), init.specification)
  return new TrainingPeer({ ...components, transport: withTransferEvents(transport, components.telemetry) }, init)
}

/**
 * The life of a peer that trains, under every algorithm and layout. Its constructor connects all parts of a site.
 *
 * The peer joins and gets the swarm's parameters, waits until the run begins, and then makes the steps that its `CommonModel`
 * permits. `Recovery` interrupts those to replace the model, and a limit may pause them. After the last step, the peer arrives at the
 * final model with the others. However it ends, it leaves with a checkpoint.
 */
class TrainingPeer implements Peer {
  readonly #c: PeerComponents
  readonly #init: PeerInit
  readonly #member: SwarmMember
  readonly #versions: VersionWatch
  readonly #collection: PartCollection
  readonly #progress: RunProgress
  readonly #budget: RunLength
  #meter = new ProgressMeter()
  readonly #scorecard: Scorecard
  readonly #validation: Validation
  readonly #keepers: Keepers
  readonly #incidents: Incidents
  readonly #restorePoints: RestorePoints
  readonly #steering: Steering
  readonly #recovery: Recovery
  readonly #split: SplitModel | undefined
  readonly #common: CommonModel
  readonly #checkpoint: SingleFlight
  readonly #writer: CheckpointWriter
  /** The user's wish to stop, once training has begun. */
  #interrupted: AbortSignal | undefined
  /** From the start of a pause until the first step after it. */
  #pause: 'paused' | 'resumed' | undefined

  constructor(components: PeerComponents, init: PeerInit) {
    this.#c = components
    this.#init = init
    this.#versions = new VersionWatch({ ...components, members: () => this.#member.established() }, init)
    const { transport } = this.#versions
    const family = familyOf(init)
    const onStatus = this.#onStatus.bind(this)
    this.#member = new SwarmMember({ ...components, ...family, transport, onStatus, site: this.#site() }, init)
    const common = family.openModel({
      ...components,
      transport,
      member: this.#member,
      site: () => ({ progress: this.#progress, recovery: this.#recovery }),
    })
    this.#common = common
    this.#collection = new PartCollection(components, this.#member, init)
    this.#progress = new RunProgress(
      {
        ...components,
        common,
        onLagging: cause => this.#recovery.onLagging(cause),
        onDepartures: (...told) => void this.#steering.onDepartures(...told),
        endingMs: () => this.#scorecard.endingMs(),
      },
      this.#member,
      init,
      lingerMs(init),
    )
    this.#budget = new RunLength({ ...components, plan: this.#progress.plan }, this.#member, init.specification)
    this.#scorecard = new Scorecard(components, this.#member, this.#progress, init)
    this.#validation = new Validation(
      {
        ...components,
        member: this.#member,
        plan: this.#progress.plan,
        common,
        onResult: each => this.#onValidation(each),
        onDue: signal => this.#restorePoints.onValidationDue(signal),
      },
      init.specification,
    )
    this.#keepers = new Keepers(components, this.#member, this.#progress, init.specification)
    this.#checkpoint = new SingleFlight(() => this.#warnIfFailing('checkpoint-failed', () => this.#writer.save()))
    const parts = { ...components, transport, member: this.#member, progress: this.#progress }
    const [{ specification }, setAside] = [init, this.#setAside.bind(this)]
    this.#split =
      this.#member.parts &&
      new SplitModel({ ...parts, parts: this.#member.parts, setAside, specification, run: runId(specification) }, init)
    const onAdopted = (cause: string): void => {
      if (cause !== 'rollback') return
      this.#meter = new ProgressMeter()
      this.#onRollback()
    }
    this.#recovery = new Recovery(
      { ...parts, onAdopted, checkpoint: this.#checkpoint, setAside, split: this.#split },
      init,
    )
    const site = { ...parts, recovery: this.#recovery }
    const { concerns } = this.#progress.comparison
    this.#incidents = new Incidents({ ...site, concerns, scores: this.#scorecard.scores })
    this.#writer = new CheckpointWriter({ ...site, scorecard: this.#scorecard })
    this.#restorePoints = new RestorePoints(
      { ...site, scorecard: this.#scorecard, incidents: this.#incidents },
      init.specification,
    )
    this.#steering = new Steering({ ...site, writer: this.#writer }, init.specification)
  }

  /** What averaging and a split model's calls need of the parts that are built after them. */
  #site(): AveragingSite & PartSite {
    const { specification, moments = 'both' } = this.#init
    // Shards that a site does not host get its own gradients, so its model equals no other.
    const isWhole = (): boolean => this.#member.shards.length === this.#c.trainer.layout.shards.length
    return {
      contribution: contributionOf(specification, moments, () => this.#progress.plan),
      stragglers: stragglerPolicy(specification, lingerMs(this.#init), () => this.#progress),
      weight: () => this.#progress.finalWeight() ?? 1,
      awaitsSite: () => this.#progress.pacer.expected().length > 0,
      nameOf: peer => this.#progress.roster.named(peer).name,
      isApart: peer => this.#progress.models.isApart(peer) || this.#split?.isApart(peer) === true,
      admits: async peer => (await this.#common.admits(peer)) && !this.#split?.isApart(peer),
      isHeld: () => this.#progress.comparison.isHeld(),
      isAlike: () => this.#progress.comparison.isAlike,
      checksum: () => (isWhole() ? this.#common.claim().checksum : undefined),
      onOtherModel: peer => this.#progress.models.forget(peer),
      onReceived: (...received) => this.#progress.models.onReceived(...received),
      onExchanged: exchange => this.#progress.mixing.onExchanged(exchange),
      onWait: (...wait) => this.#progress.waits.add(...wait),
    }
  }

  async run(stop: AbortSignal): Promise<number | undefined> {
    const { incompatible } = this.#versions
    const signal = AbortSignal.any([stop, incompatible])
    const training = new AbortController()
    let failure: { error: unknown } | undefined
    try {
      await this.#collection.start()
      await this.#progress.reports.start()
      await this.#keepers.start()
      if (!(await this.#c.pauseReason?.())) await this.#scorecard.measureInitial(signal)
      await this.#versions.follow(this.#recovery.join(signal))
      await this.#common.onJoined()
      this.#progress.onJoined()
      this.#noteRestart()
      this.#steering.start()
      await this.#restorePoints.start(signal)
      this.#watch(training.signal)
      await this.#train(signal).finally(async () => {
        training.abort()
        await this.#c.privacy?.close()
      })
      if (this.#member.part?.movesTo === undefined && this.#pause !== 'paused') await this.#finish(signal)
    } catch (error) {
      if (!signal.aborted) failure = { error }
      else if (stop.aborted && !isErrorCode(error, 'CANCELLED')) warn(this.#c.telemetry, 'interrupted', error)
    }
    if (incompatible.aborted) failure ??= { error: incompatible.reason }
    // What fails on the way out must not hide why it was taken.
    await this.#leave(failure?.error).catch((error: unknown) => {
      if (failure) warn(this.#c.telemetry, 'leave-failed', error)
      else failure = { error }
    })
    if (failure) throw failure.error
    return this.#member.part?.movesTo
  }

  rollBack(...order: Parameters<Recovery['rollBack']>): Promise<boolean> {
    return this.#recovery.rollBack(...order)
  }

  #noteRestart(): void {
    const [{ resumed }, { result, history }] = [this.#init, this.#progress]
    // A snapshot and the start of a new round name no hosts, or have no steps.
    if (!resumed?.hosts || resumed.step === 0 || result) return
    this.#incidents.note('restart')
    if (history.rollbacks > (resumed.progress?.modelVersion?.rollbacks ?? 0)) this.#onRollback()
  }

  #onRollback(): void {
    this.#incidents.onRollback()
    this.#restorePoints.onRollback()
  }

  #watch(signal: AbortSignal): void {
    const { part } = this.#member
    const { moves, joins, quorum = 1, specification } = this.#init
    const { interval, timeout } = specification.heartbeat
    const mayTrainAlone = quorum === 1 && !this.#common.isMasked
    const watching = [
      warnIfRelayed(this.#c, signal),
      this.#split?.watch(signal),
      part?.hearMembers(interval, signal).then(() => this.#followSwarm()),
      part?.watchText(timeout, signal),
      moves && part?.watchOthers(moves, this.#c.random.fork('move'), interval, signal),
      joins && mayTrainAlone && warnIfAlone({ ...this.#c, membership: this.#member.membership }, timeout, signal),
    ]
    for (const each of watching) if (each) each.catch(discard('watching the training')) // training is over
  }

  async #train(signal: AbortSignal): Promise<void> {
    const reason = this.#c.pauseReason && (await this.#c.pauseReason())
    if (reason && !(await this.#sitOut(reason, signal))) return
    const { part, membership } = this.#member
    // A part of a model has no loss until the other parts have hosts.
    const measured = part ? undefined : this.#scorecard.measureBefore(signal)
    // A joiner completes the quorum only when it can train, but a founder must hold back joiners from the start.
    if (this.#init.introducer) await measured
    const { quorum = 1 } = this.#init
    membership.update({ state: 'training', ...this.#member.progress, quorum: quorum > 1 ? quorum : undefined })
    await measured
    this.#c.trainer.onJoined?.()
    this.#warnIfUnheard()
    const isWaived = quorumWaiver({ ...this.#c, member: this.#member, progress: this.#progress }, this.#init)
    const isOver = (): boolean => this.#keepers.hasFinal || isWaived()
    const { waiting, roster } = this.#progress
    await awaitQuorum(this.#c, this.#member, { ...this.#init, isOver, waiting, roster }, signal)
    await awaitExperts(this.#c, this.#member, { ...this.#init, waiting }, signal)
    await this.#progress.awaitFirstReports(signal)
    // A run that has ended needs nobody, and might wait for ever.
    if (this.#member.progress.step < this.#budget.lastStep()) await part?.awaitHosts(signal)
    if (part?.moving.aborted) return
    if (part) await this.#scorecard.measureBefore(signal)
    this.#enter('training')
    this.#interrupted = signal
    this.#validation.start(signal, this.#scorecard.first)
    this.#checkpoint.start() // so that a crash in the first minutes costs no second state transfer
    await this.#trainWithPauses(signal)
  }

  async #trainWithPauses(signal: AbortSignal): Promise<void> {
    const { clock, pauseReason } = this.#c
    if (!pauseReason) return await this.#takeSteps(signal)
    for (;;) {
      const reason = await untilPause(clock, pauseReason, inner => this.#takeSteps(inner), signal)
      if (!reason || !(await this.#sitOut(reason, signal))) return
      this.#member.membership.update({ state: 'training', ...this.#member.progress })
      this.#enter('training')
      this.#validation.start(signal) // it may have other parameters now
    }
  }

  /** Pauses, unless training is over anyway. @returns false if training ended during the pause */
  async #sitOut(first: string, signal: AbortSignal): Promise<boolean> {
    const { clock, telemetry, pauseReason } = this.#c
    const over = this.#over(signal)
    if (over.aborted) return false
    if (this.#member.progress.step >= this.#budget.lastStep()) return true
    this.#pause = 'paused'
    await this.#member.averaging.drain(signal)
    await this.#member.pause()
    this.#checkpoint.start() // the battery may run out
    for (let reason: string | undefined = first; reason; ) {
      telemetry.record({ type: 'state', state: 'paused', detail: reason })
      reason = await nextReason(clock, pauseReason!, reason, over).catch(() => undefined)
    }
    if (over.aborted) return false
    await this.#checkpoint.idle() // catching up reuses the vectors that it writes
    await this.#recovery.resume(signal)
    this.#pause = 'resumed'
    return true
  }

  /** Fires when training ends before the last step. */
  #over(signal: AbortSignal): AbortSignal {
    const { part } = this.#member
    return AbortSignal.any([signal, this.#budget.spent, ...(part ? [part.moving] : [])])
  }

  async #takeSteps(signal: AbortSignal): Promise<void> {
    const { privacy } = this.#c
    const steps = (interrupted: AbortSignal) => this.#stepUntil(interrupted, this.#over(signal))
    await this.#recovery.during(interrupted => this.#split?.train(steps, interrupted) ?? steps(interrupted), signal)
    if (privacy && this.#budget.endsEarly) this.#sayPrivacySpent(privacy)
  }

  /** @param interrupted ends waits at once, and training as soon as no step is cut short by that */
  async #stepUntil(interrupted: AbortSignal, over: AbortSignal): Promise<void> {
    await this.#restorePoints.restoring
    const common = this.#common
    const finished = () => this.#member.progress.step
    const { privacy, throttle } = this.#c
    const either = AbortSignal.any([interrupted, over])
    this.#budget.followSwarm()
    const advance = async (permitted: number): Promise<void> => {
      const barrier = common.nextRound(finished())
      const affordable = finished() + ((await privacy?.reserve()) ?? Infinity)
      const until = Math.min(barrier, this.#budget.lastStep(), affordable, permitted)
      const signal = Math.min(barrier, permitted) === Infinity ? either : over
      await common.train(until, report => this.#onStep(report), signal)
      if (finished() !== barrier || either.aborted) return
      await common.synchronize(barrier, either)
      this.#validation.onRound(barrier)
    }
    if (finished() < this.#budget.lastStep()) await common.beginSteps(either)
    do {
      const permitted = await common.permit(either)
      if (interrupted.aborted) return
      await (throttle ? throttle(() => advance(finished() + 1), over) : advance(permitted))
    } while (finished() < this.#budget.lastStep() && !either.aborted)
  }

  #warnIfUnheard(): void {
    if (!this.#init.specification.evaluation.patience) return
    if (this.#c.trainer.evaluate && !this.#scorecard.scores.withheld) return
    const message = "This site shares no validation loss, so early stopping goes by the other sites' alone"
    warn(this.#c.telemetry, 'early-stopping-blind', message)
  }

  #sayPrivacySpent({ epsilon, plan }: PrivacyBudget): void {
    const message = `This site has stopped training: its privacy budget is spent, epsilon ${epsilon.toFixed(2)} of ${plan.epsilon}`
    warn(this.#c.telemetry, 'privacy-spent', new Error(message))
  }

  #onStatus(peer: PeerId, status: Status): void {
    this.#c.onStatus?.(peer, status)
    this.#progress.onStatus(peer, status)
    this.#split?.onStatus(peer, status)
    this.#incidents.onStatus(peer, status)
    if (status.state === 'serving' && this.#init.finalMean !== false) this.#keepers.onKeeper(peer)
    this.#followSwarm()
  }

  #followSwarm(): void {
    if (this.#interrupted || this.#pause) this.#budget.followSwarm()
  }

  #onStep(measured: StepReport): void {
    // A pause is not a slow step.
    const report = this.#pause ? { ...measured, wallMs: measured.stepMs } : measured
    this.#pause = undefined
    const { checkpoint } = this.#init.specification
    const { membership, averaging, progress } = this.#member
    const { tokensPerStep } = this.#c.trainer.description
    const { step } = report
    // The tokens that this peer serves are counted by the peer whose text they are.
    const own = this.#member.hasText ? (report.tokens ?? tokensPerStep) : 0
    const tokens = progress.tokens + own
    this.#member.progress = { step, tokens }
    this.#meter.add(report)
    const { privacy } = this.#c
    privacy?.onStep()
    const revealed = privacy && { privacy: { spent: privacy.epsilon, of: privacy.plan.epsilon } }
    const waited = this.#progress.waits.take()
    this.#c.telemetry.record({ type: 'step', ...report, ...waited, tokens, ...this.#budget.followSwarm(), ...revealed })
    membership.update({
      step,
      tokens,
      loss: this.#progress.disclosure.allows('training') ? this.#meter.loss : null,
      staleness: median(averaging.averager.counters.staleness),
      tokensPerSecond: (own * 1000) / this.#meter.wallMs,
    })
    this.#progress.comparison.onStep(report.loss)
    const counts = this.#progress.onStep(report)
    this.#member.onStep(step, report.learningRate)
    this.#split?.onStep()
    this.#scorecard.onStep(counts)
    this.#validation.onStep(step)
    if (step % checkpoint.every === 0 || this.#writer.isOverdue) this.#checkpoint.start()
    if (this.#member.hasText) this.#incidents.onStep(report.loss)
  }

  /** After the last step: the peer goes on averaging until the others have finished, and arrives at the final model with them. */
  async #finish(signal: AbortSignal): Promise<void> {
    if (signal.aborted) return
    const progress = this.#progress
    await this.#common.endSteps(signal)
    this.#restorePoints.onFinished()
    await this.#checkpoint.idle() // it reads the state that the final mean changes

    // Peers without text train on until those with text have finished.
    if (this.#member.part && !this.#member.averages) this.#member.membership.update({ state: 'lingering' })
    const evaluate = () => this.#validation.measure(signal)
    const setAside = this.#setAside.bind(this)
    const save = (state?: ModelState): Promise<void> =>
      this.#warnIfFailing('checkpoint-failed', () => this.#writer.save(state))
    const parts = {
      progress,
      scorecard: this.#scorecard,
      keepers: this.#keepers,
      collection: this.#collection,
      restorePoints: this.#restorePoints,
    }
    await endRun(
      this.#c,
      this.#member,
      { ...this.#init, ...parts, recovery: this.#recovery, evaluate, setAside, save },
      signal,
    )
    await this.#collection.finish(signal)
    await this.#member.part?.serveOut(lingerMs(this.#init), signal)
  }

  async #setAside(state: ModelState, folder: AsideFolder): Promise<string | undefined> {
    const failed = (error: unknown): undefined => void warn(this.#c.telemetry, 'checkpoint-failed', error)
    await this.#restorePoints.reserveState()
    const written =
      folder === 'own-model' && this.#restorePoints.isOrderedBack
        ? this.#writer.saveAbandoned(state)
        : pagedStore(this.#c.checkpoints).writeAside?.(state, folder)
    return (await written?.catch(failed))?.path
  }

  /** @param failure why training ended, if it failed */
  async #leave(failure: unknown): Promise<void> {
    const hasTrained = this.#interrupted !== undefined
    await this.#restorePoints.stop()
    if (failure === undefined) await this.#validation.idle()
    this.#enter('stopping', this.#restorePoints.advice)
    this.#progress.reports.stop()
    this.#steering.stop()
    this.#recovery.close()
    this.#keepers.stop()
    await this.#member.leave()
    try {
      // A diverged model is no progress to keep: the next start had better go on from an earlier checkpoint.
      const save = (): Promise<void> => this.#finishCheckpoints(hasTrained && !isErrorCode(failure, 'VALUES_INVALID'))
      await (this.#interrupted && failure === undefined
        ? saveWhenThereIsSpace(this.#c, save, this.#interrupted)
        : save())
    } finally {
      this.#enter('stopped')
    }
  }

  async #finishCheckpoints(writeLast: boolean): Promise<void> {
    await withLastCheckpointDeadline(this.#c, { isFinal: writeLast && !this.#interrupted?.aborted }, async () => {
      await this.#checkpoint.idle()
      if (writeLast) await this.#writer.save()
    })
  }

  #onValidation(evaluation: Evaluation | undefined): void {
    this.#scorecard.onValidation(evaluation)
    if (evaluation) this.#incidents.onValidation(evaluation.loss)
    if (evaluation && this.#progress.disclosure.allows('validation')) this.#progress.onValidation(evaluation)
  }

  async #warnIfFailing(reason: WarningReason, task: () => Promise<void>): Promise<void> {
    await task().catch(error => {
      if (!this.#interrupted?.aborted || !isErrorCode(error, 'CANCELLED')) warn(this.#c.telemetry, reason, error)
    })
  }

  #enter(state: StateEvent['state'], more?: Pick<StateEvent, 'detail' | 'best'>): void {
    this.#c.telemetry.record({ type: 'state', state, ...more })
  }
}
