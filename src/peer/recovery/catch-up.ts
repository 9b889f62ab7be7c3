import { isErrorCode, messageOf } from '../../core/errors.ts'
import { warn } from '../../core/events/telemetry.ts'
import { lowerMedian } from '../../core/math/median.ts'
import { outranks, workIn } from '../../core/model/model-version.ts'
import { abortable } from '../../core/time/deadline.ts'
import { type LongSource, release } from '../../core/vectors/long-vector.ts'
import type { PeerId } from '../../network/transport.ts'
import { type ModelState, restoreModel, saveModel } from '../../run/checkpoint/model-state.ts'
import { DILUTING, type Holder, hasRunAhead } from '../member/claim.ts'
import { rulesOf } from '../member/rules.ts'
import type { SwarmMemberInit } from '../member/swarm-member.ts'
import type { RunProgress } from '../progress/run-progress.ts'
import { type AdoptComponents, adopt, giveUp } from './adopt.ts'
import { Download } from './download.ts'
import { objectionTo } from './vet-model.ts'

/** Where sites train freely, a resumed peer counts as behind once it trails by this many exchange periods. */
const FREE_LAG_PERIODS = 5
/** The milliseconds between two checks of whether the others' all-reduce step is over: at first, and at most. */
const LOOK_MS = { first: 250, most: 2000 }

/** The number of downloads after which an all-reduce site goes on without the others' optimizer state. */
const ATTEMPTS = 3

/** The share of what is left of the run that a returning site may spend on fetching the exact model. */
const EXACT_SHARE = 0.1

export interface CatchUpInit extends Pick<SwarmMemberInit, 'specification' | 'introducer' | 'resumed'> {
  /** Whether this site's own parameters are usable. A joiner's are not, nor those that hold NaN. */
  hasModel: boolean
  /**
   * Whether the site's trainer has stopped at NaN or after loading other weights, and must recover with the new model.
   */
  hasDiverged?: boolean
  /** Whether the site has been averaging all along, and only its step count lags. */
  isSlow?: boolean
}

type CatchUpComponents = AdoptComponents & Pick<RunProgress, 'pace' | 'plan'>

/**
 * Brings a site that joins, restarts or falls behind to the prevailing model, the one that all sites should train on
 * (see `prevailing`). It compares versions with the others, fetches what is missing, and adopts it. The trainer and the
 * averager must be idle.
 */
export class CatchUp {
  readonly #c: CatchUpComponents
  readonly #init: CatchUpInit
  readonly #download: Download
  readonly #signal: AbortSignal
  #attempts = 0

  constructor(components: CatchUpComponents, init: CatchUpInit, signal: AbortSignal) {
    this.#c = components
    this.#init = init
    const { pace, common } = components
    this.#download = new Download({ ...components, pace, common }, init)
    this.#signal = signal
  }

  /**
   * Catches up, if this site is behind.
   * @returns false if this site goes on from where it is
   * @throws MurmurError `STATE_UNAVAILABLE` if the site is new and nobody sends the parameters; the signal's reason
   */
  async run(): Promise<boolean> {
    const { ownProgress, common, member } = this.#c
    await this.#download.awaitHosts(this.#signal)
    await ownProgress.awaitFirstReports(this.#signal)
    if (this.#init.introducer) common.requireFittingPlan()
    return await member.hosting.catchUp(
      async () => ((await this.#catchUp()) ? this.#download.taken : undefined),
      this.#signal,
    )
  }

  async #catchUp(): Promise<boolean> {
    const { member, telemetry } = this.#c
    const { introducer, resumed, hasModel } = this.#init
    try {
      return await this.#follow(await this.#findLeaders())
    } catch (error) {
      const isUnavailable = isErrorCode(error, 'STATE_UNAVAILABLE')
      const needsOthers = introducer && !resumed && member.hosting.form !== 'cut'
      if (needsOthers || !(isUnavailable || (hasModel && isErrorCode(error, 'TIMED_OUT')))) throw error
      // The site goes on with its own model, which is the best that it can get.
      warn(telemetry, 'catch-up-failed', error)
      return false
    }
  }

  /**
   * Returns the sites that hold the prevailing model. Under all-reduce it waits until their step is over, because they
   * then hold still for this site.
   */
  async #findLeaders(): Promise<Holder[]> {
    const { ownProgress, models, member, clock } = this.#c
    const { hasModel, introducer, resumed } = this.#init
    const end = clock.now() + ownProgress.patienceMs('joining')
    for (let ms = LOOK_MS.first; ; ms = Math.min(LOOK_MS.most, ms + LOOK_MS.first)) {
      const sites = [...new Set([...(introducer && !resumed ? [introducer] : []), ...member.established()])]
      const keepers = member.membership.peers().flatMap(({ peer, state }) => (state === 'serving' ? peer : []))
      await abortable(models.survey(sites.length > 0 ? sites : keepers, hasModel), this.#signal)
      const leaders = models.leaders(hasModel)
      if (leaders.every(({ isStepping }) => !isStepping) || clock.now() > end) return leaders
      await clock.sleep(ms, this.#signal)
    }
  }

  /** Fetches the leaders' model, replays their updates, or only takes their step. Returns false if none is needed. */
  async #follow(leaders: readonly Holder[]): Promise<boolean> {
    const { transport, member, models, history, common } = this.#c
    const { hasModel, isSlow } = this.#init
    const others = leaders.filter(({ peer }) => peer !== transport.id)
    // If the others' model is older than this site's, then after NaN its checkpoint is better than their model.
    // Adopting theirs would overwrite that checkpoint.
    const wasLeftOut = member.isLeftOut || this.#init.resumed?.progress?.isLeftOut
    if (!hasModel && !wasLeftOut && others.length > 0 && others.every(each => models.isOlder(each))) return false
    if (!hasModel || this.#download.added.length > 0) return await this.#fetch(others, [])
    const own = history.version
    // Early in a run, even a model that is level with the others may lack much of their work, and would dilute it.
    const wouldDilute = ({ version }: Holder): boolean =>
      own.done !== undefined && outranks(version, own) && workIn(own) < DILUTING * workIn(version)
    const isOutranked = others.length > 0 && (others.length === leaders.length || others.every(wouldDilute))
    const ahead = isOutranked ? others.map(({ peer }) => peer) : this.#aheadBySteps()
    const canMerge = others[0]?.branch === 0 && !others.some(({ version }) => hasRunAhead(transport.id, own, version))
    if (common.replay && (!isOutranked || canMerge)) {
      const faster = await common.replay(this.#signal)
      if (faster.length > 0) return await this.#fetch(others, faster)
    } else if (ahead.length > 0 && (!isSlow || outranks(others[0]!.version, own)))
      return await this.#fetch(others, ahead)
    if (ahead.length === 0) return false
    const step = lowerMedian(ahead.map(peer => member.membership.get(peer)?.step ?? 0))
    const latest = await this.#latest(others)
    await adopt(this.#c, { version: latest?.version, origin: latest ?? {}, step })
    return true
  }

  /**
   * Where sites train freely, returns the peers that host this site's shards and are far ahead in steps. Returns none
   * unless most are ahead, because a single peer can claim any number of steps.
   */
  #aheadBySteps(): PeerId[] {
    const { member, pace, common, models } = this.#c
    const { resumed, specification } = this.#init
    if (pace.mode !== 'free' && resumed) return []
    const isExact = !resumed || common.sharesSteps
    const last = member.progress.step + (isExact ? 0 : FREE_LAG_PERIODS * rulesOf(specification).period)
    const peers = member.membership
      .peers()
      .filter(({ peer, shards }) => !models.isApart(peer) && member.hosts.some(name => shards.includes(name)))
    return lowerMedian(peers.map(({ step }) => step)) > last
      ? peers.flatMap(({ peer, step }) => (step > last ? peer : []))
      : []
  }

  /**
   * Downloads and adopts the leaders' model, and starts over if the download was inconsistent.
   * @param first the peers to ask before the other leaders
   */
  async #fetch(leaders: readonly Holder[], first: readonly PeerId[]): Promise<boolean> {
    return (await this.#attempt(leaders, first)) ?? (await this.#follow(await this.#findLeaders()))
  }

  /**
   * Makes one download, and adopts nothing until all of it has arrived.
   * @returns whether the model was adopted; undefined if parameters, optimizer and version were not all from one step
   */
  async #attempt(leaders: readonly Holder[], first: readonly PeerId[]): Promise<boolean | undefined> {
    const { trainer, member, history, models, common } = this.#c
    const { hasModel, resumed } = this.#init
    const claims = new Map(leaders.map(leader => [leader.peer, structuredClone(leader)]))
    const still = [...claims.values()].filter(({ isStepping }) => !isStepping)
    const holders = still.length > 0 ? still : [...claims.values()]
    const sources = this.#download.sources(
      first,
      holders.map(({ peer }) => peer),
    )
    if (resumed && sources().length === 0) return false
    const hasOwn = hasModel && resumed !== undefined && this.#download.added.length === 0
    const isRollback = (leaders[0]?.version.rollbacks ?? 0) > history.rollbacks
    const lost = hasOwn && leaders[0] ? models.stepsLostTo(leaders[0].version, leaders) : 0
    // Stale experts fit only their own trunk, so their loss says nothing about a newer trunk. A site with experts
    // therefore relies on what the other sites say, as a joiner does.
    const hasExperts = ['experts', 'mixture'].includes(member.hosting.form)
    const isDoubted = hasOwn && !hasExperts && !isRollback && (leaders.length === 1 || this.#goesByLoss(leaders))
    const own = lost > 0 || isDoubted ? await saveModel(trainer) : undefined
    let parameters: LongSource | undefined
    try {
      const rounded = hasOwn && !isRollback ? await this.#fetchRounded(sources()) : undefined
      const arrived = rounded ?? (await this.#download.fetch(sources, this.#signal))
      parameters = arrived.parameters
      const sender = claims.get(arrived.sources.at(-1)!)
      const fetched = { ...arrived, sender, latest: () => this.#latest([...new Set([sender ?? [], holders].flat())]) }
      const { problem, install } = await common.fetchSupplement(fetched, this.#signal)
      if (problem && ++this.#attempts < ATTEMPTS) return undefined
      if (isDoubted && !(await this.#passes(parameters, own!, holders))) return false
      if (lost > 0) await giveUp(this.#c, own!, { lost, gained: workIn(holders[0]!.version), isRollback })
      await common.adoptFetched(fetched, this.#signal)
      member.others.adopt(fetched.counts, member.progress.step * trainer.description.tokensPerStep)
      if (lost > 0 || isRollback || this.#init.hasDiverged) await trainer.recover?.()
      await install?.()
      return true
    } finally {
      release(parameters)
      release(own?.parameters)
    }
  }

  /** Fetches a rounded model, if the averager can make up for that at the end, and the exact one would take too long. */
  async #fetchRounded(sites: readonly PeerId[]): Promise<Awaited<ReturnType<Download['fetch']>> | undefined> {
    const { member, plan, pace } = this.#c
    if (pace.mode === 'free' || member.life.hasFinished || plan.stepMs === 0) return undefined
    const exactMs = EXACT_SHARE * (1 - plan.done) * plan.stepsPerRun * plan.stepMs
    return await this.#download.fetchRounded({ sites, exactMs }, this.#signal)
  }

  /** Whether only step counters speak for these sites' model, so that its loss on this site's data has to decide. */
  #goesByLoss(holders: readonly Holder[]): boolean {
    const { pace, models, common } = this.#c
    return pace.mode === 'free' && !common.isReplicated && !holders.some(({ peer }) => models.isApart(peer))
  }

  /**
   * Checks a downloaded model. If it fails, restores this site's own, refuses the holders' model, and returns false.
   */
  async #passes(theirs: LongSource, own: ModelState, holders: readonly Holder[]): Promise<boolean> {
    const { trainer, telemetry, member, models } = this.#c
    const hasOwnData = !this.#goesByLoss(holders)
    const needsProof = hasOwnData && own.step > 0 && member.membership.peers().length > 1
    const init = {
      own,
      hasOwnData,
      needsProof,
      isContested: holders.some(({ peer }) => models.hasGoneOnWithout(peer)),
    }
    const objection = await objectionTo(trainer, theirs, init, this.#signal).catch(messageOf)
    if (!objection) return true
    await restoreModel(trainer, own)
    this.#signal.throwIfAborted()
    for (const holder of holders) models.refuse(holder)
    warn(
      telemetry,
      'catch-up-refused',
      `This peer keeps its own parameters instead of adopting the swarm's: ${objection}`,
    )
    return false
  }

  /**
   * Asks these holders how far they are by now, and returns the one with the median progress. Averaging will bring in
   * the steps made since the download, whereas another download would be outdated again.
   */
  async #latest(holders: readonly Holder[]): Promise<Holder | undefined> {
    const { models } = this.#c
    await abortable(
      models.survey(
        holders.map(({ peer }) => peer),
        false,
      ),
      this.#signal,
    )
    const same = holders.flatMap(({ peer, lineage }) =>
      models.get(peer)?.lineage === lineage ? models.get(peer)! : [],
    )
    const done = lowerMedian(same.map(({ version }) => version.done ?? 0))
    return same.find(({ version }) => (version.done ?? 0) === done) ?? holders[0]
  }
}
