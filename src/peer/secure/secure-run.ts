import prettyMilliseconds from 'pretty-ms'
import { MurmurError } from '../../core/errors.ts'
import { sharedFloats } from '../../core/parameters.ts'
import { warn } from '../../core/telemetry.ts'
import type { Barriers } from '../../exchange/averager.ts'
import type { CommonMean } from '../../exchange/secure/common-mean.ts'
import { LEAST_MEMBERS } from '../../exchange/secure/round-plan.ts'
import type { Meeting, RemainingWork, SecureAverager } from '../../exchange/secure/secure-averager.ts'
import type { PeerId } from '../../network/transport.ts'
import { restoreModel, stateToKeep } from '../checkpoint/model-state.ts'
import { ENDS_ALONE, type Ending, type FinishSettings } from '../ending/finish.ts'
import type { RunProgress } from '../progress/run-progress.ts'
import type { Recovery } from '../recovery/recovery.ts'
import type { SwarmMember, SwarmMemberComponents } from '../swarm-member.ts'

/** Milliseconds: between two looks at a group that is too small, before a warning about it, and in all by default. */
const MS = { look: 500, warning: 60_000, patience: 1_800_000 }

/** Turns of training without a new mean after which a site warns. */
const UNMIXED_TURNS = 4

/** Share of its steps that a site may lose at the end without a warning. */
const NEGLIGIBLE = 0.1

interface SecureRunComponents extends SwarmMemberComponents {
  member: SwarmMember
  progress: RunProgress
  mean: CommonMean
  recovery: Recovery
}

/** Takes a site through a secure run: it trains only while enough others do, and ends with their last mean. */
export class SecureRun implements Barriers {
  readonly #c: SecureRunComponents
  readonly #patienceMs: number
  /** Once no further sum can come: the sites that hold the last one. */
  #holders: readonly PeerId[] | undefined
  #isFinished = false
  /** The members of its last round, and since when it has not trained or got a new mean. */
  #met: readonly PeerId[] = []
  #idleSince = 0
  #unmixed = 0
  #warnedAt: number | undefined

  /** @param waitTimeout seconds to wait for a group */
  constructor(components: SecureRunComponents, waitTimeout: number | undefined) {
    this.#c = components
    this.#patienceMs = waitTimeout === undefined ? MS.patience : 1000 * waitTimeout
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
      if (waitedMs >= this.#patienceMs && !signal.aborted) {
        if (isEnding) return await this.#end(meeting)
        throw this.#tooSmall(sites)
      }
      if (training < LEAST_MEMBERS && !isOver) this.#tell({ sites, waitedMs, isEnding })
      await clock.sleep(MS.look, signal).catch(() => {}) // stopped
    }
  }

  #remainingWork(): RemainingWork {
    const { member, progress, clock } = this.#c
    const { plan, pacer, roster } = progress
    // A dispute keeps a site out of the rounds for some minutes, and it should still get the last mean.
    const isOneOut = member.membership
      .hosts(member.hosts[0]!)
      .some(peer => !this.#met.includes(peer) && !roster.get(peer)?.report?.result)
    // The roster also remembers sites that crashed long ago, and peers that only ever sent a heartbeat.
    const unfinished = roster.sites.filter(
      site => !site.hasFinished && !site.gone && (roster.isPresent(site) || clock.now() - site.seenAt < pacer.awayMs),
    )
    const hasMissedEnd =
      unfinished.length + 1 < LEAST_MEMBERS && roster.sites.some(site => site.hasFinished && !roster.isPresent(site))
    return {
      remaining: plan.steps === undefined ? -1 : Math.max(-1, plan.steps - member.progress.step),
      share: plan.share,
      isFinished: this.#isFinished || plan.cut.aborted || hasMissedEnd,
      awaitsSite: pacer.expected().length > 0 || (isOneOut && clock.now() - this.#idleSince < pacer.awayMs),
    }
  }

  async #end(meeting: Meeting | undefined): Promise<void> {
    const { member, progress, mean, telemetry } = this.#c
    const { plan } = progress
    this.#c.recovery.close()
    this.#holders = meeting?.positions.map(({ peer }) => peer) ?? []
    await member.averaging.stop()
    if (plan.cut.aborted) return
    const { step } = member.progress
    if ((!this.#isFinished && plan.done < 1 - NEGLIGIBLE) || step - mean.step > NEGLIGIBLE * step) {
      const advice =
        plan.isOwnLoop && plan.pace.mode === 'free' ? '. To finish together, pass total_steps= at every site' : ''
      const message = `Fewer than ${LEAST_MEMBERS} sites still train, so the run ends with its last secure mean, without this site's steps after ${mean.step}${advice}`
      warn(telemetry, 'secure-group-ended', message)
    }
    if (!this.#isFinished && plan.done < 1) progress.endNow()
  }

  #tell({ sites, waitedMs, isEnding }: { sites: number; waitedMs: number; isEnding: boolean }): void {
    const { telemetry, progress, member } = this.#c
    const away = progress.pacer.expected().map(({ peer }) => progress.roster.named(peer))
    if (isEnding && away.length > 0)
      progress.waiting.set({ reason: 'away', sites: away, waitedMs, limitMs: progress.pacer.awayMs })
    if (isEnding || sites >= LEAST_MEMBERS) return
    progress.waiting.set({
      reason: 'secure-group',
      sites: away,
      more: LEAST_MEMBERS - sites,
      waitedMs,
      limitMs: this.#patienceMs,
    })
    if (this.#warnedAt === member.progress.step || waitedMs < MS.warning) return
    this.#warnedAt = member.progress.step
    const message = `Waiting up to ${prettyMilliseconds(this.#patienceMs)}, as secure aggregation needs ${LEAST_MEMBERS} sites and the run has ${sites}. Invite more, or end it with \`murmur stop\``
    warn(telemetry, 'secure-group-small', message)
  }

  #tooSmall(sites: number): MurmurError {
    const found = sites < LEAST_MEMBERS ? `the run had only ${sites}` : 'their rounds failed'
    const message = `Secure aggregation needs ${LEAST_MEMBERS} sites, and ${found} for ${prettyMilliseconds(this.#patienceMs)}. The same command resumes, and --wait-timeout sets that time`
    return new MurmurError({ code: 'TOPOLOGY_IMPOSSIBLE', message, details: { size: sites } })
  }
}
