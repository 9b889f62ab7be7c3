import { MurmurError } from '../../core/errors.ts'
import type { LongVector } from '../../core/long-vector.ts'
import { sharedFloats } from '../../core/parameters.ts'
import { warn } from '../../core/telemetry.ts'
import type { CommonMean } from '../../exchange/secure/common-mean.ts'
import { LEAST_MEMBERS } from '../../exchange/secure/round-plan.ts'
import type { Meeting, RemainingWork, SecureAverager } from '../../exchange/secure/secure-averager.ts'
import type { PeerId } from '../../network/transport.ts'
import { inMemory, restoreModel } from '../../run/checkpoint/model-state.ts'
import type { Claim } from '../member/claim.ts'
import type { Adopted, CandidateSource, CommonModel, FrozenModel, Origin } from '../member/common-model.ts'
import type { Ending, EndingActions } from '../member/ending.ts'
import { ENDS_ALONE } from '../member/ending.ts'
import type { FamilyComponents, FamilyInit } from './averaged-model.ts'
import { AveragedModel } from './averaged-model.ts'
import { GroupWait, NEGLIGIBLE } from './group-wait.ts'
import { reshuffle } from './reshuffle.ts'

const LOOK_MS = 500

/** The number of turns of training without a new mean after which a site warns. */
const UNMIXED_TURNS = 4

/**
 * The common model of `local-sgd` and `moshpit` under masks: the last secure mean, the only parameters that a site shows to anybody.
 * A site trains only while enough others do. When too few are left, or all have finished, no further sum can come, and the run ends
 * with the last mean.
 */
export class MaskedMeanModel extends AveragedModel {
  override readonly hasSeparateCopy = true
  override readonly isMasked = true
  protected readonly mean: CommonMean
  readonly #wait = new GroupWait(this.c, this.init.waitTimeout)
  /** The sites that hold the last sum. Set once no further one can come. */
  #holders: readonly PeerId[] | undefined
  /** The members of this site's last averaging round. `#idleSince` is when it last trained or got a new mean. */
  #met: readonly PeerId[] = []
  #idleSince = 0
  #unmixed = 0

  /** @throws MurmurError `USAGE` */
  constructor(components: FamilyComponents & { mean: CommonMean }, init: FamilyInit) {
    super(components, init)
    this.mean = components.mean
    if (components.member.shards.length < components.trainer.layout.shards.length)
      throw new MurmurError({ code: 'USAGE', message: 'Secure aggregation needs peers that host the whole model' })
  }

  /**
   * Takes the trainer's parameters as the common mean, but only if the run starts from them, or if they were one
   * before.
   */
  override async open(): Promise<void> {
    const [{ trainer }, { resumed, isFounding }] = [this.c, this.init]
    const generation = resumed?.step && !isFounding ? resumed.progress?.generation : 0
    if (generation !== undefined) {
      const values = sharedFloats(trainer.layout.length)
      this.mean.set(values, { ...(await trainer.snapshot(0, values)), generation })
    }
    await reshuffle(this.c, this.init)
  }

  override get shown(): CommonModel['shown'] {
    return this.mean
  }

  override get isEmpty(): boolean {
    return this.mean.isEmpty
  }

  /**
   * Saves the last mean instead of the site's own parameters, so that after a restart it has something that it may show
   * to joiners.
   */
  override toCheckpoint(frozen: FrozenModel): ReturnType<CommonModel['toCheckpoint']> {
    const { values, generation } = this.mean
    return values ? { parameters: values, progress: { generation } } : super.toCheckpoint(frozen)
  }

  override candidateSource(): CandidateSource {
    return { isOwn: false, copies: 0 }
  }

  override copyCandidate(into: LongVector, name: Origin, signal: AbortSignal): Promise<Origin | undefined> {
    return this.mean.copy(into, name, this.c.clock, signal)
  }

  override claim(): Partial<Claim> {
    return { generation: this.mean.generation }
  }

  override async onAdopted({ parameters, step, origin }: Adopted & { step: number }): Promise<void> {
    if (parameters) this.mean.set((await inMemory(parameters)).slice(), { step, generation: origin?.generation ?? 0 })
  }

  override async restore(): Promise<boolean> {
    const { values: parameters, generation } = this.mean
    if (parameters) await this.adopt({ parameters, origin: { generation } })
    return parameters !== undefined
  }

  override beginSteps(signal: AbortSignal): Promise<void> {
    return this.synchronize(0, signal)
  }

  override nextRound(step: number): number {
    return this.#holders || this.c.member.isLeftOut ? Infinity : super.nextRound(step)
  }

  /**
   * Takes part in averaging rounds until this site may train on, or the run is over.
   * @throws MurmurError `TOPOLOGY_IMPOSSIBLE` if the group stays too small; `VALUES_INVALID`
   */
  override async synchronize(_: number, signal: AbortSignal): Promise<void> {
    const [{ telemetry }, { mean, progress }] = [this.c, this]
    const { generation } = mean
    await this.#attend(signal).finally(() => progress.waiting.set(undefined))
    this.#unmixed = mean.generation === generation ? this.#unmixed + 1 : 0
    if (this.#unmixed === UNMIXED_TURNS && !this.#holders)
      warn(telemetry, 'secure-sums-fail', 'The last secure sums failed, so this site is training on its own data alone')
  }

  override async finish(actions: EndingActions, signal: AbortSignal): Promise<Ending> {
    const [{ member, trainer }, { mean }] = [this.c, this]
    const expectsMean = this.init.finalMean !== false
    await actions.save()
    member.life.announceFinished()
    if (expectsMean && !this.#holders)
      await this.c.site().recovery.during(interrupted => this.synchronize(0, interrupted), signal)
    signal.throwIfAborted()
    await member.averaging.stop()
    if (!mean.values) return { ...ENDS_ALONE, expectsMean }
    await restoreModel(trainer, { ...(await this.freeze()), parameters: mean.values })
    // The members include sites that left the last averaging round before this site was through. Their results show
    // whether they hold the same.
    const members = expectsMean ? [...new Set([...(this.#holders ?? []), ...member.shardGroups[0]!.finished()])] : []
    const isMean = members.length > 1
    if (isMean) await actions.evaluate()
    return { ...ENDS_ALONE, expectsMean, members, isMean }
  }

  async #attend(signal: AbortSignal): Promise<void> {
    const [{ clock, member }, { mean }] = [this.c, this]
    let { generation } = mean
    this.#idleSince = clock.now()
    while (!signal.aborted && !this.#holders && !member.isLeftOut) {
      const present = member.membership.hosts(member.hosts[0]!)
      const isEnding =
        this.#remainingWork().isFinished || present.some(peer => member.membership.get(peer)?.state === 'lingering')
      const meeting =
        isEnding || present.length + 1 >= LEAST_MEMBERS
          ? await (this.averager as SecureAverager).meet(() => this.#remainingWork(), signal)
          : undefined
      const positions = meeting?.positions ?? []
      // An averaging round hides why it failed. A trainer that has met NaN says so again.
      if (meeting && positions.length === 0) await this.c.trainer.snapshot(0, sharedFloats(1))
      if (positions.length > 0) this.#met = positions.map(({ peer }) => peer)
      const training = positions.filter(({ isFinished }) => !isFinished).length
      if (training >= LEAST_MEMBERS && meeting!.steps > 0 && !this.#remainingWork().isFinished) return
      const isOver = training < Math.min(LEAST_MEMBERS, positions.length) && !positions.some(each => each.awaitsSite)
      if (isOver && meeting!.isSettled) return await this.#end(meeting, signal)
      if (mean.generation !== generation) {
        generation = mean.generation
        this.#idleSince = clock.now()
        continue
      }
      const waitedMs = clock.now() - this.#idleSince
      const sites = positions.length || present.length + 1
      if (waitedMs >= this.#wait.patienceMs && !signal.aborted) {
        if (isEnding) return await this.#end(meeting, signal)
        throw this.#wait.tooSmall(sites)
      }
      if (training < LEAST_MEMBERS && !isOver) this.#wait.tell({ sites, waitedMs, isEnding })
      await clock.sleep(LOOK_MS, signal).catch(() => {}) // the site is being stopped, which ends this loop
    }
  }

  #remainingWork(): RemainingWork {
    const [{ member, clock }, { progress }] = [this.c, this]
    const { plan, pacer, roster } = progress
    // A dispute excludes a site from the averaging rounds for some minutes, and it should still get the last mean.
    const isOneOut = member.membership
      .hosts(member.hosts[0]!)
      .some(peer => !this.#met.includes(peer) && !roster.get(peer)?.report?.result)
    const hasMissedEnd = !this.#wait.mayGather && roster.sites.some(site => site.hasFinished && !roster.isPresent(site))
    return {
      remaining: plan.steps === undefined ? -1 : Math.max(-1, plan.steps - member.progress.step),
      share: plan.share,
      isFinished: member.life.hasFinished || plan.cut.aborted || hasMissedEnd,
      awaitsSite: pacer.expected().length > 0 || (isOneOut && clock.now() - this.#idleSince < pacer.awayMs),
    }
  }

  async #end(meeting: Meeting | undefined, signal: AbortSignal): Promise<void> {
    const [{ member }, { progress, mean }] = [this.c, this]
    const { plan } = progress
    this.c.site().recovery.close()
    this.#holders = meeting?.positions.map(({ peer }) => peer) ?? []
    await member.averaging.drain(signal)
    await member.averaging.stop()
    if (plan.cut.aborted) return
    const { step } = member.progress
    if ((!member.life.hasFinished && plan.done < 1 - NEGLIGIBLE) || step - mean.step > NEGLIGIBLE * step)
      this.#wait.warnOfEnd(mean.step)
    if (!member.life.hasFinished && plan.done < 1) progress.earlyEnd.endNow()
  }
}
