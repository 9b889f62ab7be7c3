import { discard } from '../../core/debug-log.ts'
import { isErrorCode, type MurmurError } from '../../core/errors.ts'
import { type ModelVersion, workIn } from '../../core/model/model-version.ts'
import { abortable } from '../../core/time/deadline.ts'
import type { SingleFlight } from '../../core/time/single-flight.ts'
import { type LongSource, release } from '../../core/vectors/long-vector.ts'
import type { PeerId } from '../../network/transport.ts'
import { saveModel } from '../../run/checkpoint/model-state.ts'
import { peerLimit, requireRoom } from '../../run/specification/peer-limit.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { SwarmMemberInit } from '../member/swarm-member.ts'
import type { LagCause } from '../progress/lag.ts'
import type { RunProgress } from '../progress/run-progress.ts'
import { fetchParameters } from '../transfer/result-protocol.ts'
import { type AdoptComponents, adopt, giveUp } from './adopt.ts'
import { CatchUp, type CatchUpInit } from './catch-up.ts'
import { isJointReload } from './joint-reload.ts'

/** A site fails if it meets NaN more than `most` times within `steps` steps. */
const DIVERGENCES = { most: 3, steps: 100 }

const LOOK_MS = 1000

/**
 * The milliseconds that a site which has missed a probe gets to answer two more. The others' final mean waits longer
 * than this.
 */
const SILENT_MS = 25_000

interface EarlierModel {
  parameters: LongSource
  version: ModelVersion
  step: number
}

interface RecoveryComponents
  extends AdoptComponents,
    Pick<RunProgress, 'plan' | 'pace' | 'reports' | 'pacer' | 'earlyEnd' | 'divergences' | 'ownReport' | 'outcome'> {
  checkpoint: SingleFlight
  /** Called when the site has taken the model that the organizer went back to. */
  onRollback(): void
}

/**
 * Decides when a site replaces its model: on joining, when another site's model prevails, after NaN, and on a rollback.
 *
 * Training and waiting run inside `during`. When a replacement falls due, their signal fires. The site then counts as
 * away, so that nobody averages with it, adopts the other model, and starts the task again. After `close`, only the
 * run's ending changes the model.
 */
export class Recovery {
  readonly #c: RecoveryComponents
  readonly #init: SwarmMemberInit
  #due = new AbortController()
  #order: (EarlierModel & { resolve(isDone: boolean): void }) | undefined
  #divergedAt: number[] = []

  constructor(components: RecoveryComponents, init: SwarmMemberInit) {
    this.#c = components
    this.#init = init
  }

  /** Makes a replacement of the model due, because this site cannot follow the others by averaging. */
  onLagging(cause: LagCause): void {
    this.#due.abort(cause)
  }

  /**
   * Joins the swarm, catches up with its model, and starts averaging. Call it once, before any other method.
   * @throws see `CatchUp.run`
   */
  async join(signal: AbortSignal): Promise<void> {
    const { member, common, reports } = this.#c
    const { introducer, resumed, alone, specification } = this.#init
    const isNew = introducer !== undefined && !resumed
    // Its values of shards that it did not host in its last session are not the swarm's, even if peers do not average.
    const hostsOthers = member.hosts.some(name => resumed?.hosts?.includes(name) === false)
    const mayLag = isNew || (!alone && (member.averages || hostsOthers))
    const init = { ...this.#init, hasModel: !isNew && !resumed?.progress?.isLeftOut }
    member.life.enter('joining')
    await member.open(common, signal)
    if (isNew && (await reports.isFull(introducer, signal)))
      requireRoom(specification, peerLimit(specification).most + 1)
    await member.hosting.onJoined(mayLag && (await new CatchUp(this.#c, init, signal).run()), signal)
    await member.averaging.averager.start()
    member.life.enter('joined')
  }

  /** Catches up after a pause, as after a restart. The trainer must be idle. */
  async resume(signal: AbortSignal): Promise<void> {
    const { member, history, models, ownProgress } = this.#c
    const { rollbacks } = history
    member.life.enter('resuming')
    models.forget()
    if (!member.isLeftOut) {
      const mayLag = member.averages && member.established().length > 0
      await member.hosting.onJoined(mayLag && (await this.#catchUp({}, signal)), signal)
      await member.averaging.replace(member.shards)
      ownProgress.onRejoined()
    }
    member.life.enter('joined')
    if (history.rollbacks > rollbacks) this.#c.onRollback()
  }

  /**
   * Runs training or a wait. When the model has to be replaced, the task's signal fires, and it is started again afterwards.
   * Resolves when the given signal has fired, unless the task rejects then.
   */
  async during(task: (interrupted: AbortSignal) => Promise<void>, signal: AbortSignal): Promise<void> {
    const unlessStopped = (error: unknown): void => {
      if (!signal.aborted) throw error
    }
    for (let hasDiverged = true; !signal.aborted && (hasDiverged || this.#isDue); ) {
      while (this.#isDue && !signal.aborted) await this.#replace(signal).catch(unlessStopped)
      hasDiverged = false
      await task(AbortSignal.any([signal, this.#due.signal])).catch(async (error: unknown) => {
        if (!isErrorCode(error, 'VALUES_INVALID') || !(await this.#recoverFromDivergence(error, signal))) throw error
        hasDiverged = true
      })
    }
  }

  /**
   * Waits for the other sites, and then until all that are present hold the prevailing model. Call it after the last
   * step. It ends with `close`.
   */
  async settle(wait: (interrupted: AbortSignal) => Promise<void>, signal: AbortSignal): Promise<void> {
    const { member, models, roster, earlyEnd, outcome, ownProgress, clock, transport } = this.#c
    const isComing = ({ peer, state }: { peer: PeerId; state: string }): boolean =>
      state === 'joining' ? roster.get(peer)?.hasParticipated === true : state !== 'serving' && models.isApart(peer)
    // The organizer's order may have woken this site, which has heard nobody yet.
    if (earlyEnd.isOrdered && !outcome.result && roster.sites.length > 0 && roster.followed().length === 0)
      await clock.sleep(2000 * this.#init.specification.heartbeat.interval, signal)
    let began: number | undefined
    await this.during(async interrupted => {
      for (let isFirst = true; !interrupted.aborted; isFirst = false) {
        await wait(interrupted)
        if (interrupted.aborted || !models.areCompared) return
        began ??= clock.now()
        if (isFirst) await this.#awaitSilent(signal)
        if (isFirst) await abortable(models.survey(), signal)
        if (isFirst) await this.#awaitSilent(signal) // a site may fall silent while the survey waits for it
        const waitedMs = clock.now() - began
        if (!member.membership.peers().some(each => isComing(each) && waitedMs <= ownProgress.patienceMs(each.state)))
          return
        await clock.sleep(LOOK_MS, signal)
        if (isFirst && !models.leaders().some(({ peer }) => peer === transport.id)) this.#due.abort('behind')
      }
    }, signal)
    signal.throwIfAborted()
    this.close()
    // A checkpoint under way reads the state that the ending changes.
    await this.#c.checkpoint.idle()
  }

  /**
   * Waits for finished sites that have missed a probe to answer again. A busy site can miss one while its heartbeats
   * still arrive, and would then be neither awaited nor included in the ending.
   */
  async #awaitSilent(signal: AbortSignal): Promise<void> {
    const { member, roster, pacer, clock } = this.#c
    for (const end = clock.now() + Math.min(SILENT_MS, pacer.awayMs); clock.now() < end; ) {
      const answering = new Set(member.membership.peers().map(({ peer }) => peer))
      const due = roster.sites.filter(site => site.hasParticipated && site.hasFinished && roster.isPresent(site))
      const silent = due.filter(({ peer, report }) => !answering.has(peer) && !report?.result)
      if (silent.length === 0) return
      // A site that has missed three probes would otherwise rest for longer than its final mean waits.
      for (const { peer } of silent) member.membership.askIfSilent(peer)
      await clock.sleep(LOOK_MS, signal)
    }
  }

  /** Ends all replacements, and declines a pending rollback. Afterwards only the run's ending changes the model. */
  close(): void {
    this.#c.member.life.fixModel()
    this.#order?.resolve(false)
  }

  /**
   * Returns this site to an earlier model, between two steps. Sites without that model then fetch it.
   * @param rollbacks the counter of the organizer's order
   * @returns false if the site has followed that order already, or has ended
   */
  async rollBack(earlier: EarlierModel, rollbacks: number): Promise<boolean> {
    if (this.#c.member.life.isModelFixed || rollbacks <= (this.#order?.version ?? this.#c.history).rollbacks)
      return false
    const { promise, resolve } = Promise.withResolvers<boolean>()
    this.#order?.resolve(false)
    this.#order = { ...earlier, version: { ...earlier.version, rollbacks }, resolve }
    this.#due.abort('rollback')
    return await promise
  }

  /**
   * Fetches and adopts the final model of a run whose ending this site did not take part in.
   * @throws see `fetchParameters`
   */
  async adoptFinal(peer: PeerId, model: string | undefined, signal: AbortSignal): Promise<void> {
    const { trainer, setAside, models } = this.#c
    const { layout } = trainer
    const source = { ...this.#c, scratch: trainer.scratch?.bind(trainer), layout, run: runId(this.#init.specification) }
    await abortable(models.survey([peer], false), signal)
    const { parameters } = await fetchParameters(source, { peer, model }, signal)
    await this.#withOwn(own => setAside(own, 'own-model'))
    await adopt(this.#c, { parameters, version: models.get(peer)?.version, origin: {} }).finally(() =>
      release(parameters),
    )
  }

  get #isDue(): boolean {
    return this.#due.signal.aborted && !this.#c.member.life.isModelFixed
  }

  #catchUp(init: Partial<CatchUpInit>, signal: AbortSignal): Promise<boolean> {
    const { specification } = this.#init
    return new CatchUp(
      this.#c,
      { specification, resumed: this.#c.member.progress, hasModel: true, ...init },
      signal,
    ).run()
  }

  /** Carries out the replacement that is due: a rollback if one is ordered, or else a catch-up. */
  async #replace(signal: AbortSignal): Promise<void> {
    await this.#c.member.averaging.drain(signal)
    const order = this.#order
    const { reason } = this.#due.signal
    this.#due = new AbortController()
    this.#order = undefined
    let isDone = false
    try {
      if (!order)
        await this.#away(() => this.#catchUp({ hasModel: reason !== 'outcast', isSlow: reason === 'slow' }, signal))
      else if (order.version.rollbacks > this.#c.history.rollbacks) isDone = await this.#away(() => this.#goBack(order))
    } finally {
      order?.resolve(isDone)
    }
  }

  async #goBack(earlier: EarlierModel): Promise<true> {
    const { models, pace, history, trainer } = this.#c
    const { version } = earlier
    const lost = models.stepsLostTo(version, [])
    await this.#withOwn(own => giveUp(this.#c, own, { lost, gained: workIn(version), isRollback: true }))
    const done = pace.mode === 'deadline' ? history.done : version.done
    await adopt(this.#c, { ...earlier, version: { ...version, done }, origin: undefined })
    await trainer.recover?.()
    return true
  }

  /**
   * Handles a trainer that has stopped at NaN, or has asked for the common model.
   * @returns whether training can go on
   */
  async #recoverFromDivergence(error: MurmurError, signal: AbortSignal): Promise<boolean> {
    const { trainer, member, common, divergences } = this.#c
    const { step } = member.progress
    // A user's loop also asks for the common model when it has loaded other weights, or has corrected its setup. Only
    // an error without such a `cause` is a divergence.
    const { cause } = error.details
    if (!cause) this.#divergedAt = [...this.#divergedAt.filter(at => step - at < DIVERGENCES.steps), step]
    await member.averaging.drain(signal)
    const recovers =
      trainer.recover !== undefined &&
      this.#divergedAt.length <= DIVERGENCES.most &&
      (await this.#away(async () => {
        const mayStay = cause === 'reload' && !common.isReplicated
        const stays = mayStay && (member.isLeftOut || (await isJointReload(this.#c, signal)))
        const hasRestored = !stays && !member.isLeftOut && (await common.restore())
        const hasFetched =
          !stays && !hasRestored && (await this.#catchUp({ hasModel: false, hasDiverged: true }, signal))
        const hasCommon = hasRestored || hasFetched
        if (hasCommon && cause === 'readmission') member.isLeftOut = false
        if (!hasCommon && !mayStay && cause !== 'readmission') throw error
        if (cause !== 'readmission') member.averaging.refused.forget()
        if (!hasFetched) await trainer.recover?.()
        return hasCommon
      }).then(
        () => true,
        // If recovery fails, `during` throws the error that stopped the trainer instead.
        () => false,
      ))
    if (!cause) await divergences.tell({ step, recovers }, signal)
    return recovers
  }

  /**
   * Runs `replace` while nobody averages with this site or fetches its parameters. The trainer must be idle.
   * @returns the result of `replace`: whether the site has adopted a model
   */
  async #away(replace: () => Promise<boolean>): Promise<boolean> {
    const { member, models, history, plan, ownProgress, checkpoint } = this.#c
    const { life, averaging } = member
    const { rollbacks } = history
    plan.begin()
    life.enter(life.hasFinished ? 'replacing-final' : 'replacing')
    await averaging.stop()
    await checkpoint.idle()
    models.forget()
    const hasAdopted = await replace()
    if (!member.isLeftOut) await averaging.replace(member.shards)
    ownProgress.onRejoined()
    life.enter(life.hasFinished ? 'lingering' : 'training', hasAdopted ? { detail: 'rejoined the other sites' } : {})
    if (!hasAdopted) return false
    // `onRollback` comes first, because the checkpoint must wait until the site's local state has been rolled back too.
    if (history.rollbacks > rollbacks) this.#c.onRollback()
    checkpoint.start()
    return true
  }

  /**
   * Calls `use` with a copy of this site's model. It is skipped if no copy can be made: a model with NaN is not worth
   * saving.
   */
  async #withOwn(use: (own: Awaited<ReturnType<typeof saveModel>>) => Promise<unknown>): Promise<void> {
    const own = await saveModel(this.#c.trainer).catch(discard('saving the own model'))
    if (own) await use(own).finally(() => release(own.parameters))
  }
}
