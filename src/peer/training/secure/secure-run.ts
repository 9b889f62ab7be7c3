import { sharedFloats } from '../../../core/parameters.ts'
import { warn } from '../../../core/telemetry.ts'
import type { Barriers } from '../../../exchange/averager.ts'
import type { CommonMean } from '../../../exchange/secure/common-mean.ts'
import { LEAST_MEMBERS } from '../../../exchange/secure/round-plan.ts'
import type { Meeting, RemainingWork, SecureAverager } from '../../../exchange/secure/secure-averager.ts'
import type { PeerId } from '../../../network/transport.ts'
import { restoreModel, stateToKeep } from '../../../run/checkpoint/model-state.ts'
import { ENDS_ALONE, type Ending, type FinishSettings } from '../../ending/finish.ts'
import type { Recovery } from '../../recovery/recovery.ts'
import { GroupWait, NEGLIGIBLE, type SecureComponents } from './group-wait.ts'

const LOOK_MS = 500

/** Turns of training without a new mean after which a site warns. */
const UNMIXED_TURNS = 4

interface SecureRunComponents extends SecureComponents {
  mean: CommonMean
  recovery: Recovery
}

/** Takes a site through a secure run of `local-sgd` or `moshpit`: it trains only while enough others do, and ends with their last mean. */
export class SecureRun implements Barriers {
  readonly #c: SecureRunComponents
  readonly #wait: GroupWait
  /** Once no further sum can come: the sites that hold the last one. */
  #holders: readonly PeerId[] | undefined
  #isFinished = false
  /** The members of its last round, and since when it has not trained or got a new mean. */
  #met: readonly PeerId[] = []
  #idleSince = 0
  #unmixed = 0

  /** @param waitTimeout seconds to wait for a group */
  constructor(components: SecureRunComponents, waitTimeout: number | undefined) {
    this.#c = components
    this.#wait = new GroupWait(components, waitTimeout)
  }

  after(step: number): number {
    return this.#holders || this.#c.member.isLeftOut ? Infinity : this.#averager.barriers.after(step)
  }

  /**
   * Takes part in rounds until this site may train on, or the run is over.
   * @throws MurmurError `TOPOLOGY_IMPOSSIBLE` if the group stays too small; `VALUES_INVALID`
   */
  async synchronize(_: number, signal: AbortSignal): Promise<void> {
    const { mean, progress, telemetry } = this.#c
    const { generation } = mean
    await this.#attend(signal).finally(() => progress.waiting.set(undefined))
    this.#unmixed = mean.generation === generation ? this.#unmixed + 1 : 0
    if (this.#unmixed === UNMIXED_TURNS && !this.#holders)
      warn(telemetry, 'secure-sums-fail', 'The last secure sums failed, so this site is training on its own data alone')
  }

  /** After the last step. Rejects with the signal's reason. */
  async finish(init: FinishSettings, signal: AbortSignal): Promise<Ending> {
    const { member, mean, trainer } = this.#c
    const expectsMean = init.finalMean !== false
    this.#isFinished = true
    await init.save()
    member.announceFinished()
    if (expectsMean && !this.#holders)
      await init.recovery.during(interrupted => this.synchronize(0, interrupted), signal)
    signal.throwIfAborted()
    await member.averaging.stop()
    if (!mean.values) return { ...ENDS_ALONE, expectsMean }
    await restoreModel(trainer, { ...(await stateToKeep(trainer, undefined)), parameters: mean.values })
    // Also those that left the last round before this site was through. Their results show whether they hold the same.
    const members = expectsMean ? [...new Set([...(this.#holders ?? []), ...member.shardGroups[0]!.finished()])] : []
    const isMean = members.length > 1
    if (isMean) await init.evaluate()
    return { ...ENDS_ALONE, expectsMean, members, isMean }
  }

  /** A pause replaces it. */
  get #averager(): SecureAverager {
    return this.#c.member.averaging.averager as SecureAverager
  }

  async #attend(signal: AbortSignal): Promise<void> {
    const { clock, member, mean } = this.#c
    let { generation } = mean
    this.#idleSince = clock.now()
    while (!signal.aborted && !this.#holders && !member.isLeftOut) {
      const present = member.membership.hosts(member.hosts[0]!)
      const isEnding =
        this.#remainingWork().isFinished || present.some(peer => member.membership.get(peer)?.state === 'lingering')
      const meeting =
        isEnding || present.length + 1 >= LEAST_MEMBERS
          ? await this.#averager.meet(() => this.#remainingWork(), signal)
          : undefined
      const positions = meeting?.positions ?? []
      // A round hides why it failed. A trainer that has met NaN says so again.
      if (meeting && positions.length === 0) await this.#c.trainer.snapshot(0, sharedFloats(1))
      if (positions.length > 0) this.#met = positions.map(({ peer }) => peer)
      const training = positions.filter(({ isFinished }) => !isFinished).length
      if (training >= LEAST_MEMBERS && meeting!.steps > 0 && !this.#remainingWork().isFinished) return
      const isOver = training < Math.min(LEAST_MEMBERS, positions.length) && !positions.some(each => each.awaitsSite)
      if (isOver && meeting!.isSettled) return await this.#end(meeting)
      if (mean.generation !== generation) {
        generation = mean.generation
        this.#idleSince = clock.now()
        continue
      }
      const waitedMs = clock.now() - this.#idleSince
      const sites = positions.length || present.length + 1
      if (waitedMs >= this.#wait.patienceMs && !signal.aborted) {
        if (isEnding) return await this.#end(meeting)
        throw this.#wait.tooSmall(sites)
      }
      if (training < LEAST_MEMBERS && !isOver) this.#wait.tell({ sites, waitedMs, isEnding })
      await clock.sleep(LOOK_MS, signal).catch(() => {}) // stopped
    }
  }

  #remainingWork(): RemainingWork {
    const { member, progress, clock } = this.#c
    const { plan, pacer, roster } = progress
    // A dispute keeps a site out of the rounds for some minutes, and it should still get the last mean.
    const isOneOut = member.membership
      .hosts(member.hosts[0]!)
      .some(peer => !this.#met.includes(peer) && !roster.get(peer)?.report?.result)
    const hasMissedEnd = !this.#wait.mayGather && roster.sites.some(site => site.hasFinished && !roster.isPresent(site))
    return {
      remaining: plan.steps === undefined ? -1 : Math.max(-1, plan.steps - member.progress.step),
      share: plan.share,
      isFinished: this.#isFinished || plan.cut.aborted || hasMissedEnd,
      awaitsSite: pacer.expected().length > 0 || (isOneOut && clock.now() - this.#idleSince < pacer.awayMs),
    }
  }

  async #end(meeting: Meeting | undefined): Promise<void> {
    const { member, progress, mean } = this.#c
    const { plan } = progress
    this.#c.recovery.close()
    this.#holders = meeting?.positions.map(({ peer }) => peer) ?? []
    await member.averaging.stop()
    if (plan.cut.aborted) return
    const { step } = member.progress
    if ((!this.#isFinished && plan.done < 1 - NEGLIGIBLE) || step - mean.step > NEGLIGIBLE * step)
      this.#wait.warnOfEnd(mean.step)
    if (!this.#isFinished && plan.done < 1) progress.earlyEnd.endNow()
  }
}
