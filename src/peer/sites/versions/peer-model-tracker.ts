import { sha256Of } from '../../../core/bytes/sha256.ts'
import { remember } from '../../../core/math/remember.ts'
import { neighboursOf } from '../../../core/mesh/neighbours.ts'
import { type ModelVersion, outranks, stepsOf, workIn } from '../../../core/model/model-version.ts'
import { isEstablished, type Status } from '../../../network/membership/status.ts'
import type { PeerId } from '../../../network/transport.ts'
import type { Pace } from '../../../run/specification/sites.ts'
import {
  areLevel,
  type Claim,
  DILUTING,
  type Holder,
  hasLeftBehind,
  MOST_REFUSED,
  prevailing,
  UNCOUNTED,
} from '../../member/claim.ts'
import type { CommonModel } from '../../member/common-model.ts'
import type { SiteReport } from '../../member/site-report.ts'
import type { SwarmMember, SwarmMemberComponents, SwarmMemberInit } from '../../member/swarm-member.ts'
import { isLeftOut } from '../../member/vitals.ts'
import type { Roster } from '../roster.ts'
import type { SiteReports } from '../site-reports.ts'
import type { ModelVersionTracker } from './model-version-tracker.ts'

/** A lone site that was level with this one so few milliseconds ago cannot have done more work than several since. */
const JUST_NOW_MS = 30_000

/** While a site stays apart, the `first` checks of it each lead to a survey of all sites, and then one in `every`. */
const SURVEYS = { first: 4, every: 8 }

/** The number of exchanges with other partners after which a site's work counts as having arrived through them. */
const MIXING_EXCHANGES = 16

interface TrackerComponents extends SwarmMemberComponents {
  member: SwarmMember
  reports: SiteReports
  history: ModelVersionTracker
  roster: Roster
  pace: Pace
  common: CommonModel
  /** Returns the share of the run by which two level models may differ. */
  tolerance(): number
  /** Called when another model prevails. */
  onBehind(): void
}

/** A site with which this one has compared versions. */
interface Met extends Holder {
  /** Whether the site's version is level with this site's, whatever its branch. */
  isNear: boolean
  /** The number of times that the site was checked and found apart. */
  checks: number
  /**
   * The exchanges still needed before the site's work counts as being in this site's model. One exchange with that site
   * itself is enough.
   */
  unmixed: number
  /** The number of steps since the comparison whose sums lacked the site's gradient. */
  unsummed?: number
  /**
   * The number of this site's steps in the other's model, if that held some that this site has forgotten in a
   * restart. It is stored because this site's own count may pass it before the two have averaged.
   */
  forgotten?: number
  /** The number of the site's steps that this one has counted, although they had not left that site yet. */
  underWay?: number | undefined
}

/**
 * Tracks which site holds which model. Two sites compare versions when they meet. If they are *level* (about equally
 * far along), they average and count each other's steps, until one of them is away. If not, they stay *apart* until one
 * has adopted the other's model.
 */
export class PeerModelTracker {
  /** The id of this site's model, which changes when the site restarts or replaces its model. */
  lineage = ''
  readonly #c: TrackerComponents
  readonly #init: SwarmMemberInit
  /** The latest comparison with each site; undefined for a site that did not answer. */
  readonly #met = new Map<PeerId, Met | undefined>()
  /** The sites that this one has compared itself with, or tried to, since it started. */
  readonly #contacted = new Map<PeerId, true>()
  readonly #asking = new Map<PeerId, Promise<void>>()
  readonly #checking = new Set<PeerId>()
  /** When each site was last level with this one, and `ModelVersionTracker.newSteps` then. */
  readonly #levelAt = new Map<PeerId, { time: number; steps: number }>()
  readonly #signal = new AbortController().signal
  /** The lineages of the models that this site has refused. */
  #refuses: string[] = []
  /** The model's version when this lineage began. */
  #first!: ModelVersion
  /** Whether the model goes on from this site's checkpoint, with no other one adopted since. */
  #isRestored = false
  #isSurveying = false
  /** Whether most sites refuse this one's updates, so that its model cannot prevail. */
  #isRefused = false

  constructor(components: TrackerComponents, init: SwarmMemberInit) {
    this.#c = components
    this.#init = init
    this.beginLineage()
    this.#isRestored = init.resumed !== undefined
    this.lineage = init.resumed?.progress?.result?.model ?? this.lineage
    components.member.membership.watch(({ change, peer }) => change === 'joined' || this.#onGone(peer))
  }

  /**
   * Whether the sites of this run compare versions. Peers that divide one corpus and train freely may be thousands, and
   * have no common position, so they compare only after a rollback.
   */
  get areCompared(): boolean {
    const { member, pace, common } = this.#c
    const isCorpus = pace.sites === 'replaceable' && pace.mode === 'free' && !common.isReplicated
    return member.averages && (!isCorpus || this.#ordered > 0)
  }

  /** The number of rollbacks known to be ordered. A site's higher count is believed only with the signed order. */
  get #ordered(): number {
    return Math.max(this.#c.history.rollbacks, this.#c.transport.orders?.rollbacks?.() ?? 0)
  }

  /** Returns what this site tells a peer about its model. */
  claimFor(peer: PeerId): Claim {
    const { history, member, tolerance, common } = this.#c
    const { lineage } = this
    return {
      version: history.version,
      lineage,
      step: member.progress.step,
      tolerance: tolerance(),
      wasLevel: this.#met.get(peer)?.isNear ?? false,
      ...(this.#isRestored && { restored: stepsOf(this.#first, peer) }),
      refuses: this.#refuses,
      ...common.claim(),
    }
  }

  get(peer: PeerId): (Holder & Pick<Met, 'isNear'>) | undefined {
    return this.#met.get(peer)
  }

  hasAsked(peer: PeerId): boolean {
    return this.#met.has(peer)
  }

  /**
   * Whether a peer holds a model that must not be averaged with this one. After a rollback, so does one that did not
   * answer.
   */
  isApart(peer: PeerId): boolean {
    const met = this.#met.get(peer)
    return met ? !met.isNear || Boolean(met.branch) : this.#met.has(peer) && this.#c.history.rollbacks > 0
  }

  /** Whether a site has brought work that averaging has yet to bring into this model. */
  isUnmixed(peer: PeerId): boolean {
    return this.#c.member.averaging.lacksBacklogOf(peer) ?? Boolean(this.#met.get(peer)?.unmixed)
  }

  /** Gives this site's model a new id, and forgets all comparisons. Call it when the site has adopted another model. */
  beginLineage(): void {
    const { clock, transport, history } = this.#c
    this.lineage = sha256Of(`${this.lineage} ${transport.id} ${clock.date()}`).slice(0, 12)
    this.#first = history.version
    this.#isRestored = false
    this.#levelAt.clear()
    this.forget()
  }

  /** Makes this site compare anew with one peer, or with everybody. */
  forget(peer?: PeerId): void {
    if (peer) this.#met.delete(peer)
    else this.#met.clear()
  }

  #onGone(peer: PeerId): void {
    const underWay = this.#met.get(peer)?.underWay
    if (underWay) this.#c.history.discount(peer, underWay)
    this.forget(peer)
  }

  /** Remembers that a model has failed this site's check. This site's claims tell the others. */
  refuse({ lineage }: Claim): void {
    if (!this.#refuses.includes(lineage)) this.#refuses = [...this.#refuses, lineage].slice(-MOST_REFUSED)
  }

  /**
   * Notes which sites a step's sum lacked. Sites are credited with the steps that they report, less those that were not
   * in a sum.
   */
  onSum(contributors: readonly PeerId[]): void {
    for (const met of this.#met.values())
      if (met && !contributors.includes(met.peer)) met.unsummed = (met.unsummed ?? 0) + 1
  }

  onStatus(peer: PeerId, status: Status, hasRestarted: boolean): void {
    if (hasRestarted) this.#onGone(peer)
    else if (!isEstablished(status)) this.#met.delete(peer)
    this.#credit(peer, status.step)
    if (!this.#c.roster.isLarge && isEstablished(status) && status.state !== 'leaving' && status.shards.length > 0)
      this.check(peer)
  }

  onReport(peer: PeerId, report: SiteReport): void {
    const wasApart = this.isApart(peer)
    if (!report.progress || isLeftOut({ report })) this.#met.delete(peer)
    else if (report.model) this.#judge(peer, report.model)
    if (this.#credit(peer, report.progress?.step ?? 0)) this.#met.get(peer)!.underWay = report.progress?.onlyHere
    // Heartbeats of a large swarm are rare, so there the neighbours' reports lead to comparisons.
    const { roster } = this.#c
    const isDue =
      roster.isLarge &&
      report.progress &&
      !isLeftOut({ report }) &&
      !report.model &&
      roster.followed().some(site => site.peer === peer)
    if (isDue || (!wasApart && this.isApart(peer))) this.check(peer)
  }

  /** Unless a site is known to be level, finds out in the background whose model prevails. */
  check(peer: PeerId): void {
    if (!this.areCompared || !this.#c.member.life.mayReplaceModel || this.#checking.has(peer)) return
    if (this.#isLevel(peer) && !this.#c.common.fork) return
    this.#checking.add(peer)
    void this.#check(peer).finally(() => this.#checking.delete(peer))
  }

  /**
   * Exchanges claims with these sites, or in a large swarm with the neighbours among them. Never rejects.
   * @param hasModel false if this site's own model is unusable, and so no candidate
   */
  async survey(wanted: readonly PeerId[] = this.#c.member.established(), hasModel = true): Promise<void> {
    const { common, transport } = this.#c
    if (!this.areCompared) return
    const peers = this.#c.roster.isLarge ? neighboursOf(transport.id, wanted) : wanted
    // The old claims of other sites would pass for other models.
    if (peers !== wanted) for (const peer of this.#met.keys()) if (!peers.includes(peer)) this.forget(peer)
    await Promise.all(peers.map(peer => this.#c.member.hostsOtherStage(peer) || this.#ask(peer)))
    if (!common.branches) return
    const [met, { lineage }] = [peers.flatMap(peer => this.#met.get(peer) ?? []), this]
    const sites = met.map(({ peer }) => peer)
    // If the branches cannot be determined, each site retains the branch that it had, and a later survey asks again.
    const branches = hasModel ? await common.branches(sites, this.#signal).catch(() => []) : []
    this.#isRefused = Boolean(branches?.length) && !branches!.flat().includes(transport.id)
    for (const each of lineage === this.lineage ? met : []) {
      const index = branches?.findIndex(branch => branch.includes(each.peer)) ?? -1
      if (index >= 0) each.branch = branches![index]!.includes(transport.id) ? 0 : index + 1
      else if (!branches) each.branch = 0
      this.#merge(each)
    }
  }

  /**
   * Returns the sites that hold the prevailing model, according to the latest survey.
   * @param hasModel whether this site's own model is a candidate. If not, the site cannot check a single site's claim,
   * and prefers that of several.
   */
  leaders(hasModel = true): Holder[] {
    const { id } = this.#c.transport
    const own: Holder[] = hasModel ? [{ ...this.claimFor(id), peer: id, branch: 0 }] : []
    const groups = hasModel && !(this.#isRefused && this.#met.values().some(Boolean)) ? [own] : []
    for (const met of this.#met.values()) {
      if (!met || met.version.rollbacks > this.#ordered) continue
      const isLike = (group: Holder[]): boolean =>
        group === own ? !this.isApart(met.peer) : areLevel(group[0]!, met) && group[0]!.branch === met.branch
      if (!groups.find(isLike)?.push(met)) groups.push([met])
    }
    // A site may be level with two that are not level with each other. Both would count it as theirs, and neither would give way.
    for (const met of own.slice(1)) {
      const distance = ([first]: Holder[]): number => Math.abs((first!.version.done ?? 0) - (met.version.done ?? 0))
      const nearer = groups.find(
        group => !group[0]!.branch && areLevel(group[0]!, met) && distance(group) < distance(own),
      )
      nearer?.push(...own.splice(own.indexOf(met), 1))
    }
    for (let rest = groups; ; ) {
      const leaders = prevailing(rest)
      const [lone] = leaders
      if (leaders.length !== 1 || rest.length === 1 || this.#believes(lone!, groups, hasModel)) return leaders
      rest = rest.filter(group => !group.includes(lone!))
    }
  }

  /**
   * Whether a site's model holds less work than this one's, and not just because it has yet to count this site's latest
   * steps.
   */
  isOlder({ peer, version }: Holder): boolean {
    const lacksCheckpoint =
      this.#init.resumed && outranks(this.#first, version) && workIn(version) < DILUTING * workIn(this.#first)
    return lacksCheckpoint || (!this.#levelAt.has(peer) && outranks(this.#c.history.version, version))
  }

  /**
   * Whether this site has trained with others since it was last level with that peer. After a restart it cannot tell,
   * and returns false.
   */
  hasGoneOnWithout(peer: PeerId): boolean {
    const parted = this.#levelAt.get(peer)?.steps ?? Infinity
    return this.#levelAt.values().some(({ steps }) => steps - parted > UNCOUNTED)
  }

  /**
   * Returns the steps, over all sites, that this site would lose by adopting a model of this version; 0 if they are too
   * few to be worth saving the old model.
   */
  stepsLostTo(version: ModelVersion, holders: readonly Holder[]): number {
    const { version: own, newSteps, onlyHere } = this.#c.history
    // Whatever a lone site claims, it lacks the steps that this one has made since they were level.
    const parted = holders.length === 1 ? this.#levelAt.get(holders[0]!.peer) : undefined
    // Steps that were made again after a restart have the same numbers as those of the first time.
    const hasForked = holders.some(({ peer }) => peer in this.#first.sites && !this.#levelAt.has(peer))
    const known = Object.keys(own.sites).filter(site => version.work === undefined || site === this.#c.transport.id)
    const lost = known.map(site => {
      const common = Math.min(stepsOf(version, site), stepsOf(hasForked ? this.#first : own, site))
      return Math.max(
        stepsOf(own, site) - common,
        parted && site === this.#c.transport.id ? newSteps - parted.steps : 0,
        site === this.#c.transport.id && stepsOf(version, site) <= stepsOf(own, site) ? onlyHere : 0,
      )
    })
    const total = lost.reduce((sum, steps) => sum + steps, 0)
    // A rollback can be undone only from the model that it replaces, so that is always worth saving.
    if (version.rollbacks > own.rollbacks) return Math.max(1, total)
    return Math.max(...lost) > UNCOUNTED ? total : 0
  }

  /**
   * Whether to believe a single site, possibly this one, whose model would prevail. A site that most others refuse
   * gives way, also in its own eyes.
   */
  #believes(lone: Holder, groups: readonly Holder[][], hasModel: boolean): boolean {
    const { transport, clock, history } = this.#c
    const isRival = (holder: Holder): boolean => holder !== lone && holder.version.rollbacks === lone.version.rollbacks
    const rivals = groups.flat().filter(isRival)
    // After a partition of a large swarm, all neighbours of a site with the majority's model may be of the other side.
    if (lone.peer === transport.id && this.#c.roster.isLarge && rivals.length > 0 && hasLeftBehind([lone], rivals))
      return true
    if (lone.peer !== transport.id && groups.some(group => group.filter(isRival).length > 1)) {
      if (!hasModel) return false
      const isStranger = !this.#init.resumed && !(lone.peer in history.version.sites)
      if (isStranger || clock.now() - (this.#levelAt.get(lone.peer)?.time ?? -Infinity) < JUST_NOW_MS) this.refuse(lone)
    }
    const refusing = rivals.filter(({ refuses }) => refuses.includes(lone.lineage))
    return !this.#refuses.includes(lone.lineage) && 2 * refusing.length <= rivals.length
  }

  async #check(peer: PeerId): Promise<void> {
    const { common, transport } = this.#c
    const { fork } = common
    await this.survey([peer])
    const met = this.#met.get(peer)
    const isDue = met && this.isApart(peer) && (met.checks++ < SURVEYS.first || met.checks % SURVEYS.every === 0)
    if (!(isDue || fork) || this.#isSurveying) return
    this.#isSurveying = true
    await this.survey()
    this.#isSurveying = false
    if (
      this.#c.member.life.mayReplaceModel &&
      (fork === 'lost' || !this.leaders().some(leader => leader.peer === transport.id))
    )
      this.#c.onBehind()
  }

  /** Exchanges claims with a site, unless the two have already met. */
  async meet(peer: PeerId): Promise<void> {
    if (this.areCompared && !this.#met.has(peer)) await this.#ask(peer)
  }

  #ask(peer: PeerId): Promise<void> {
    const ask = async (): Promise<void> => {
      const report = await this.#c.reports.compare(peer, this.#signal)
      this.#asking.delete(peer)
      if (!report && !this.#isLevel(peer)) this.#note(peer, undefined)
    }
    if (!this.#asking.has(peer)) this.#asking.set(peer, ask())
    return this.#asking.get(peer)!
  }

  /** Stores a site's claim, and decides whether its model is level with this one's. */
  #judge(peer: PeerId, claim: Claim): void {
    const before = this.#met.get(peer)
    const goesOn = before?.lineage === claim.lineage && before.version.rollbacks === claim.version.rollbacks
    const isNear = (goesOn && before.isNear && claim.wasLevel) || areLevel(this.claimFor(peer), claim)
    const own = this.#c.history.version
    const hasNews = Object.entries(claim.version.sites).some(
      ([site, { steps }]) => steps - stepsOf(own, site) > UNCOUNTED,
    )
    const met: Met = Object.assign(
      goesOn ? before : { peer, checks: 0, unmixed: hasNews ? MIXING_EXCHANGES : 0 },
      claim,
      {
        isNear,
      },
    )
    const { id } = this.#c.transport
    if (stepsOf(claim.version, id) > stepsOf(own, id)) met.forgotten = stepsOf(claim.version, id)
    else if (this.#holdsEarlierSteps(peer, claim)) met.forgotten = claim.restored!
    this.#note(peer, met)
    if (!this.#c.common.branches) this.#merge(met)
  }

  /**
   * Whether a site's checkpoint held steps that this site has since made anew, after going back to an older checkpoint.
   * Both have the same numbers, so the counts do not show it. But a site that this one meets for the first time since its
   * start can only have the earlier ones. That is not so in a large swarm, where steps arrive through neighbours.
   */
  #holdsEarlierSteps(peer: PeerId, { restored = 0 }: Claim): boolean {
    const { roster, transport } = this.#c
    return !roster.isLarge && !this.#contacted.has(peer) && restored > stepsOf(this.#first, transport.id)
  }

  #note(peer: PeerId, met: Met | undefined): void {
    remember(this.#contacted, peer, true, this.#init.specification.limits.peers)
    remember(this.#met, peer, met, this.#init.specification.limits.peers)
  }

  /** Notes that a partner's values have entered this site's model, and with them the work of other level sites. */
  onReceived(partner: PeerId, staleness: number): void {
    this.#c.history.unshared &&= Math.min(this.#c.history.unshared, Math.max(0, staleness))
    const isRound = this.#c.common.hasAveragingRounds
    for (const met of this.#met.values()) {
      if (!met?.unmixed || !this.#isLevel(met.peer)) continue
      met.unmixed = isRound || met.peer === partner ? 0 : met.unmixed - 1
      this.#merge(met)
    }
  }

  #isLevel(peer: PeerId): boolean {
    const met = this.#met.get(peer)
    return met?.isNear === true && (!this.#c.common.branches || met.branch === 0)
  }

  /**
   * Adds the step counts of a level site's version to this site's. Other level sites are skipped, since they speak for
   * themselves. This site's own count may rise too, if it forgot its last steps in a restart, or gave them up for a model
   * that they had yet to reach.
   */
  #merge({ peer, version, step, forgotten }: Met): void {
    const { history, transport } = this.#c
    if (!this.#credit(peer, step)) return
    history.creditWork(version)
    const [own, { id }] = [history.version, transport]
    for (const site of Object.keys(own.sites))
      if (site !== id && !this.#isLevel(site)) history.credit(site, stepsOf(version, site))
    if (forgotten && !history.isOvercounted && (this.#init.resumed || forgotten <= history.replacedSteps))
      history.credit(id, forgotten + history.newSteps)
  }

  /** Counts a level site's steps up to `step` as being in this model. Returns false if they have not arrived here. */
  #credit(peer: PeerId, step: number): boolean {
    const { history, member, clock } = this.#c
    const met = this.#met.get(peer)
    if (!met || met.unmixed > 0 || !this.#isLevel(peer) || member.isLeftOut || member.averaging.refused.has(peer))
      return false
    if (member.membership.get(peer)?.state === 'serving') return false // a keeper does not average
    history.credit(peer, stepsOf(met.version, peer) + step - met.step - (met.unsummed ?? 0))
    history.setLeftBehind(peer, false)
    remember(this.#levelAt, peer, { time: clock.now(), steps: history.newSteps }, this.#init.specification.limits.peers)
    return true
  }
}
