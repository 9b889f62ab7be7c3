import { abortable } from '../../core/abortable.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { hashLong, type LongSource, release } from '../../core/long-vector.ts'
import { type ModelVersion, workIn } from '../../core/model-version.ts'
import { type GradientReducer, type SumOutcome, scratchOf } from '../../core/parameters.ts'
import { sha256Of } from '../../core/sha256.ts'
import type { SingleFlight } from '../../core/single-flight.ts'
import { fingerprint } from '../../exchange/rounds/fingerprint.ts'
import type { PeerId } from '../../network/transport.ts'
import { hashToKeep, saveModel } from '../../run/checkpoint/model-state.ts'
import { runId } from '../../run/specification/run-id.ts'
import { fetchParameters } from '../ending/keeping/result-protocol.ts'
import { serveFile } from '../starting/joining/file-protocol.ts'
import type { SwarmMemberInit } from '../swarm-member.ts'
import { type AdoptComponents, adopt, giveUp } from './adopt.ts'
import { CatchUp, type CatchUpInit } from './catch-up.ts'
import { isJointReload } from './joint-reload.ts'
import { saveOptimizer } from './optimizer-state.ts'

/** A site that meets NaN more often within so many steps fails. */
const DIVERGENCES = { most: 3, steps: 100 }

const LOOK_MS = 1000

/** For a site that has missed a probe to answer two more. The others' final mean waits longer than this. */
const SILENT_MS = 25_000

interface KeptModel {
  parameters: LongSource
  version: ModelVersion
  step: number
}

/** When a site replaces its model: on joining, when another prevails, after NaN, by order, and at the end. */
export class Recovery {
  /** Called after each replacement in the middle of a run. */
  onAdopted: ((cause: 'behind' | 'rollback' | 'diverged') => void) | undefined
  readonly #c: AdoptComponents & { checkpoint: SingleFlight }
  readonly #init: SwarmMemberInit
  #due = new AbortController()
  #order: (KeptModel & { resolve(isDone: boolean): void }) | undefined
  #divergedAt: number[] = []
  #isClosed = false

  constructor(components: AdoptComponents & { checkpoint: SingleFlight }, init: SwarmMemberInit) {
    this.#c = components
    this.#init = init
    components.progress.onLagging = cause => this.#due.abort(cause)
  }

  /** Joins the swarm, with its model. @throws see `CatchUp.run` */
  async join(signal: AbortSignal): Promise<void> {
    const { member, trainer, progress } = this.#c
    const { introducer, resumed, alone } = this.#init
    if (progress.models.checksum !== undefined)
      await serveFile(this.#c, 'optimizer', async () => {
        if (progress.models.isStepping)
          throw new MurmurError({ code: 'STATE_UNAVAILABLE', message: 'A step is under way' })
        return (await saveOptimizer(trainer)) ?? new Uint8Array(1)
      })
    // Sites count their own steps, so checkpoints with the same number may hold different models.
    const isTrained = member.progress.step > 0 || workIn(progress.history.version) > 0
    if (progress.models.checksum !== undefined && isTrained && !alone) {
      const hash = await hashToKeep(this.#c, undefined).catch(() => '1') // NaN, from which training recovers
      progress.models.checksum = Number.parseInt(hash.slice(0, 8), 16)
    }
    const isNew = introducer !== undefined && !resumed
    // What it did not host in its last session is not the swarm's, even if peers do not average.
    const hostsOthers = member.hosts.some(name => resumed?.hosts?.includes(name) === false)
    const mayLag = isNew || (!alone && (member.averages || hostsOthers))
    const init = { ...this.#init, hasModel: !isNew && !resumed?.progress?.isLeftOut }
    await member.join(signal, async () => mayLag && (await new CatchUp(this.#c, init, signal).run()))
    this.#listen()
  }

  /** After a pause. */
  async resume(signal: AbortSignal): Promise<void> {
    const { member, progress } = this.#c
    progress.models.onBehind = undefined
    progress.models.forget()
    const mayLag = member.averages && member.established().length > 0
    await member.resume(signal, () => progress.whileAway(async () => mayLag && (await this.#catchUp({}, signal))))
    this.#listen()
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
        if (!isErrorCode(error, 'VALUES_INVALID') || !(await this.#overcome(error, signal))) throw error
        hasDiverged = true
      })
    }
  }

  /** After the last step: waits for the others, and then until all that are there hold the prevailing model. */
  async settle(wait: (interrupted: AbortSignal) => Promise<void>, signal: AbortSignal): Promise<void> {
    const { member, progress, clock, transport } = this.#c
    const { models, roster, lockstep } = progress
    const isComing = ({ peer, state }: { peer: PeerId; state: string }): boolean =>
      state === 'joining' ? roster.get(peer)?.counts === true : state !== 'serving' && models.isApart(peer)
    // The organizer's order may have woken this site, which has heard nobody yet.
    if (progress.earlyEnd.isOrdered && !progress.result && roster.sites.length > 0 && roster.followed().length === 0)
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
        if (!member.membership.peers().some(each => isComing(each) && waitedMs <= lockstep.patienceMs(each.state)))
          return
        await clock.sleep(LOOK_MS, signal)
        if (isFirst && !models.leaders().some(({ peer }) => peer === transport.id)) this.#due.abort('behind')
      }
    }, signal)
    signal.throwIfAborted()
    this.close()
    await this.#c.checkpoint.idle() // it reads what the ending changes
  }

  /** A busy site can miss a probe while its heartbeats arrive. It would then be neither awaited nor part of the ending. */
  async #awaitSilent(signal: AbortSignal): Promise<void> {
    const { member, progress, clock } = this.#c
    const { roster, pacer } = progress
    for (const end = clock.now() + Math.min(SILENT_MS, pacer.awayMs); clock.now() < end; ) {
      const answering = new Set(member.membership.peers().map(({ peer }) => peer))
      const due = roster.sites.filter(site => site.counts && site.hasFinished && roster.isPresent(site))
      if (due.every(({ peer, report }) => answering.has(peer) || report?.result)) return
      await clock.sleep(LOOK_MS, signal)
    }
  }

  /** From now on, only the ending changes the model. */
  close(): void {
    this.#isClosed = true
    this.#c.progress.models.onBehind = undefined
    this.#order?.resolve(false)
  }

  /**
   * Returns this site to a kept model, between two steps. Sites without that model then fetch it.
   * @param rollbacks the counter of the organizer's order
   * @returns false if the site has followed that order already, or has ended
   */
  async rollBack(kept: KeptModel, rollbacks: number): Promise<boolean> {
    if (this.#isClosed || rollbacks <= (this.#order?.version ?? this.#c.progress.history).rollbacks) return false
    const { promise, resolve } = Promise.withResolvers<boolean>()
    this.#order?.resolve(false)
    this.#order = { ...kept, version: { ...kept.version, rollbacks }, resolve }
    this.#due.abort('rollback')
    return await promise
  }

  /** Takes the final model of a run in whose ending this site had no part. @throws see `fetchParameters` */
  async adoptFinal(peer: PeerId, model: string | undefined, signal: AbortSignal): Promise<void> {
    const { trainer, keep, progress } = this.#c
    const { layout } = trainer
    const source = { ...this.#c, scratch: trainer.scratch?.bind(trainer), layout, run: runId(this.#init.specification) }
    await abortable(progress.models.survey([peer], false), signal)
    const { parameters } = await fetchParameters(source, { peer, model }, signal)
    await this.#withOwn(own => keep(own, 'own-model'))
    await adopt(this.#c, { parameters, version: progress.models.get(peer)?.version }).finally(() => release(parameters))
  }

  /** The averager's, with a note of what each round gave. A site compares anew when it drops out of the rounds, and when it is back. */
  get reduceGradient(): GradientReducer | undefined {
    const { models, lockstep, sums } = this.#c.progress
    const { reduceGradient, counters } = this.#c.member.averaging.averager
    if (!reduceGradient) return undefined
    return async (gradient, step, signal, sum) => {
      const { ok } = counters
      let isSkipped: boolean | undefined
      const onOutcome = (outcome: SumOutcome): void => {
        isSkipped = outcome.isSkipped
        sums.add(outcome)
        sum?.onOutcome?.(outcome)
      }
      await reduceGradient(gradient, step, signal, { ...sum, onOutcome })
      // A skipped update changes no model, and some sites may not even have asked for it.
      if (isSkipped || models.checksum === undefined) return
      const sample = Float32Array.from({ length: 1024 }, (_, i) => gradient[Math.floor((i * gradient.length) / 1024)]!)
      const wasInRound = counters.ok > ok
      models.steppedFrom = wasInRound ? models.checksum : undefined
      models.checksum = (31 * models.checksum + (fingerprint(sample) % 2 ** 32)) % 2 ** 32
      if (wasInRound !== lockstep.wasInRound) models.forget()
      lockstep.wasInRound = wasInRound
    }
  }

  get #isDue(): boolean {
    return this.#due.signal.aborted && !this.#isClosed
  }

  #listen(): void {
    const { member, progress } = this.#c
    progress.models.onBehind = () => member.isLeftOut || this.#due.abort('behind')
  }

  #catchUp(init: Partial<CatchUpInit>, signal: AbortSignal): Promise<boolean> {
    const { specification } = this.#init
    return new CatchUp(
      this.#c,
      { specification, resumed: this.#c.member.progress, hasModel: true, ...init },
      signal,
    ).run()
  }

  async #replace(signal: AbortSignal): Promise<void> {
    const [order, { reason }] = [this.#order, this.#due.signal]
    this.#due = new AbortController()
    this.#order = undefined
    let isDone = false
    try {
      if (!order)
        await this.#away('behind', () =>
          this.#catchUp({ hasModel: reason !== 'outcast', isSlow: reason === 'slow' }, signal),
        )
      else if (order.version.rollbacks > this.#c.progress.history.rollbacks)
        isDone = await this.#away('rollback', () => this.#goBack(order))
    } finally {
      order?.resolve(isDone)
    }
  }

  async #goBack(kept: KeptModel): Promise<true> {
    const { progress, trainer, clock, member } = this.#c
    const { version, parameters } = kept
    const lost = progress.models.stepsLostTo(version, [])
    await this.#withOwn(own => giveUp(this.#c, own, { lost, gained: workIn(version), isRollback: true }))
    // No update from before the order may fit this start.
    const base = member.shared && sha256Of(`${version.rollbacks} ${await hashLong(parameters, clock)}`).slice(0, 16)
    const done = progress.pace.mode === 'deadline' ? progress.history.done : version.done
    await adopt(this.#c, { ...kept, version: { ...version, done }, logs: base ? { base, counts: {} } : undefined })
    await trainer.recover?.()
    return true
  }

  /** @returns whether training can go on from the common model */
  async #overcome(error: MurmurError, signal: AbortSignal): Promise<boolean> {
    const { trainer, member, progress } = this.#c
    const { step } = member.progress
    // A loop also asks for the common model when it has loaded other weights, or has mended its setup.
    const { cause } = error.details
    if (!cause) this.#divergedAt = [...this.#divergedAt.filter(at => step - at < DIVERGENCES.steps), step]
    const recovers =
      trainer.recover !== undefined &&
      this.#divergedAt.length <= DIVERGENCES.most &&
      (await this.#away('diverged', async () => {
        const mayKeep = cause === 'reload' && !member.shared && !member.commonMean
        const keeps = mayKeep && (member.isLeftOut || (await isJointReload(this.#c, signal)))
        const hasRestored = !keeps && !member.isLeftOut && (await this.#restoreCommon())
        const hasFetched =
          !keeps && !hasRestored && (await this.#catchUp({ hasModel: false, hasDiverged: true }, signal))
        const hasCommon = hasRestored || hasFetched
        if (hasCommon && cause === 'readmission') member.isLeftOut = false
        if (!hasCommon && !mayKeep && cause !== 'readmission') throw error
        if (cause !== 'readmission') member.averaging.refused.forget()
        if (!hasFetched) await trainer.recover?.()
        return hasCommon
      }).then(
        () => true,
        () => false,
      ))
    if (!cause) await progress.tellDivergence({ step, recovers }, signal)
    return recovers
  }

  /** Where the site holds the common model beside its own. */
  async #restoreCommon(): Promise<boolean> {
    const { trainer, member } = this.#c
    const { shared, commonMean } = member
    if (commonMean?.values) await adopt(this.#c, { parameters: commonMean.values, generation: commonMean.generation })
    else if (shared && !shared.isBehindTrainer) {
      const parameters = scratchOf(trainer, trainer.layout.length)
      await adopt(this.#c, { parameters, logs: await shared.copy(parameters) }).finally(() => release(parameters))
    } else return false
    return true
  }

  /** The others see a site that is joining meanwhile. */
  async #away(cause: 'behind' | 'rollback' | 'diverged', replace: () => Promise<boolean>): Promise<boolean> {
    const { member, progress, checkpoint, telemetry } = this.#c
    const { models, history, plan } = progress
    const [state, { rollbacks }] = [progress.hasFinished ? ('lingering' as const) : ('training' as const), history]
    plan.begin()
    models.onBehind = undefined
    const hasAdopted = await progress.whileAway(() =>
      member.whileAway(state, async () => {
        await checkpoint.idle()
        models.forget()
        return await replace()
      }),
    )
    this.#listen()
    telemetry.record({ type: 'state', state, ...(hasAdopted && { detail: 'rejoined the other sites' }) })
    if (!hasAdopted) return false
    checkpoint.start()
    this.onAdopted?.(history.rollbacks > rollbacks ? 'rollback' : cause)
    return true
  }

  /** A model that holds NaN is not worth keeping. */
  async #withOwn(use: (own: Awaited<ReturnType<typeof saveModel>>) => Promise<unknown>): Promise<void> {
    const own = await saveModel(this.#c.trainer).catch(() => undefined)
    if (own) await use(own).finally(() => release(own.parameters))
  }
}
