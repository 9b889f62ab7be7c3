import type { MissingReason } from '../../../core/events/run-report.ts'
import { remember } from '../../../core/math/remember.ts'
import { MOSTLY } from '../../../core/mesh/margins.ts'
import { type Gap, MOST_AUTHORS, type ModelVersion, stepsOf } from '../../../core/model/model-version.ts'
import type { SumOutcome } from '../../../core/vectors/parameters.ts'
import type { PeerId } from '../../../network/transport.ts'
import type { SavedProgress } from '../../../run/checkpoint/saved-progress.ts'
import { UNCOUNTED } from '../../member/claim.ts'
import type { Roster, Site } from '../roster.ts'
import type { SitePlan } from '../site-plan.ts'

/**
 * A site's data is missing from the model if the site was out for more than `share` of the run and at least `steps`
 * steps, and if that absence took more than `ofRest` of what was then left of the run.
 */
export const MISSED = { share: 0.05, steps: 3, ofRest: 0.6 }

/**
 * The steps, and the share of the run, by which a loop may end early under all-reduce without counting as missing. A
 * loss scaler skips steps that overflow.
 */
const SKIPPED = { steps: 16, share: 0.25 }

/**
 * The number of a site's steps that gossip has usually not passed on yet. Losing so few is worth neither a copy of the
 * model nor a fresh optimizer.
 */
const UNDER_WAY = 24

/** Work that is passed on within these milliseconds is never overdue, however quick the steps of a tiny model are. */
const PROMPT_MS = 1000

/**
 * Whether a site was out so long, and so late in the run, that the model lacks its data.
 * @param from the share of the run at which the others began to train without the site
 * @param to the share of the run at which that ended
 */
export const isForgotten = (from: number, to: number): boolean =>
  to - from > MISSED.share && to - from > MISSED.ofRest * (1 - from)

/** Whether a site with this `Account.unmixed` has mostly trained on its own. */
export const isHardlyAveraged = (unmixed = 0): boolean => unmixed > MOSTLY

const workOf = (version: ModelVersion): number =>
  version.work ?? (version.done ?? version.position) * Object.keys(version.sites).length

interface TrackerComponents {
  self: PeerId
  plan: SitePlan
  roster: Roster
  averagesGradients: boolean
  step(): number
  /** Whether a site that is back has yet to get its work into this model. @default it has */
  isUnmixed?(peer: PeerId): boolean
  /** Under `sparse`: the steps that this site's recent changes took to reach the shared model. */
  lateSteps?(): number | undefined
}

/**
 * Tracks the version of this site's model: how many of each site's steps it holds, and which stretches of the run each
 * site missed. Sites compare versions before they average, and the result names the sites whose data is missing.
 */
export class ModelVersionTracker {
  /** The number of the organizer's rollback orders that the model has followed. */
  rollbacks: number
  /**
   * The share of the run that the model has been trained for. It stays behind `SitePlan.done` when the machine sleeps
   * or the run is cut short.
   */
  done: number
  /** The number of this site's steps since it started or adopted a model. */
  newSteps = 0
  /** The number of this site's steps in the model that it last replaced. A partner may have averaged with that one. */
  replacedSteps = 0
  /** The value of `done` just after the site followed a rollback in this session; 1 if it has followed none. */
  rolledBackTo = 1
  /**
   * Under `pairwise`: the number of this site's steps that no exchange has passed on yet. Other sites count them as
   * part of their models for as long as this site stays.
   */
  unshared: number | undefined
  /**
   * Whether the site has given up unshared steps in this session, so that the others' count of its steps is too high.
   */
  isOvercounted = false
  /** The steps of this session, and how many of them found a good part of the run `unshared`. */
  readonly #sharing = { steps: 0, overdue: 0 }
  readonly #c: TrackerComponents
  #sites: ModelVersion['sites']
  /** See `ModelVersion.work`. */
  #work: number
  /**
   * For each site: the steps of this session at which it was present, and how many of their sums lacked its gradient.
   */
  readonly #sums = new Map<PeerId, { steps: number; lacking: number }>()
  /** For each site: all its gaps since this site last took a model, laid end to end. A version lists only the latest. */
  readonly #missed = new Map<PeerId, Gap>()
  /**
   * What this site has contributed in this session: the share of the run at its latest step, the shares that it has
   * skipped, and the steps that it has given up with a model, less those that another model has brought back.
   */
  readonly #own: { done: number; skipped: number; givenUp: number }
  /** The position in the run before which it is unknown who trained, as after a checkpoint without a version. */
  readonly #knownFrom: number

  constructor(components: TrackerComponents, saved: SavedProgress | undefined) {
    const { self, plan, step } = components
    const { modelVersion: version, sites = [] } = saved ?? {}
    this.#c = components
    this.rollbacks = version?.rollbacks ?? 0
    this.unshared = saved?.unshared
    this.done = version?.done ?? saved?.stoppedAt ?? plan.done
    // A site that trained alone, or whose models were not compared, has saved only its step.
    const guessed = [{ peer: self, gap: undefined }, ...sites].slice(0, MOST_AUTHORS)
    this.#sites =
      structuredClone(version?.sites) ??
      Object.fromEntries(guessed.map(({ peer, gap }) => [peer, { steps: step(), gap: gap as Gap | undefined }]))
    this.#work = version ? workOf(version) : 0
    this.#own = { done: this.done, skipped: 0, givenUp: 0 }
    this.#knownFrom = version ? 0 : this.#position
    // This site stopped while it was still waiting for these sites, so they may be the ones that went on without it.
    for (const { peer, isExcused } of sites) if (!isExcused) this.setLeftBehind(peer, false)
  }

  /** A copy of the model's current version. */
  get version(): ModelVersion {
    const done = this.#c.plan.pace.mode === 'free' ? undefined : this.done
    const work = this.#c.roster.isLarge && { work: this.#work }
    // `structuredClone` is several times slower, and every comparison of two sites takes copies.
    const sites = { ...this.#sites }
    for (const [peer, entry] of Object.entries(sites))
      sites[peer] = entry.gap ? { ...entry, gap: { ...entry.gap } } : { ...entry }
    return { rollbacks: this.rollbacks, done, position: this.#position, ...work, sites }
  }

  /** The number of this site's steps that every other model lacks, whatever its version says; 0 if they are few. */
  get onlyHere(): number {
    const { unshared = 0 } = this
    return unshared > UNDER_WAY ? unshared : 0
  }

  /** The share of the run for which this site's own steps are in the model, as far as this session knows. */
  get ownShare(): number {
    const { plan, step } = this.#c
    const { done, skipped, givenUp } = this.#own
    if (plan.pace.mode === 'free') return Math.min(1, 1 - givenUp / Math.max(1, step()))
    const missed = skipped + Math.max(0, this.done - done) + givenUp / plan.stepsPerRun
    return Math.min(1, Math.max(0, 1 - (missed / this.done || 0)))
  }

  /** The share of this session's steps that found much of the run unshared, although other sites were there. */
  get unmixedShare(): number {
    return this.#sharing.overdue / Math.max(1, this.#sharing.steps)
  }

  /** Returns the shares of the run that the model was trained without each other site, where they are worth telling. */
  missed(): { peer: PeerId; share: number; reason: Gap['reason'] }[] {
    const lengthOf = (gap: Gap | undefined): number => (gap ? gap.to - gap.from : 0)
    return Object.entries(this.#sites).flatMap(([peer, { gap: latest }]) => {
      const all = this.#missed.get(peer)
      // A site that has stopped is out at the very end, which `lackOf` judges.
      const gap = latest?.reason !== 'stopped-early' && lengthOf(latest) > lengthOf(all) ? latest : all
      // Sites that train freely have no common beginning to be late for.
      if (!gap || peer === this.#c.self || (gap.reason === 'late' && this.#c.plan.pace.mode === 'free')) return []
      const share = Math.min(1, lengthOf(gap) / this.#position)
      return share > MISSED.share && !this.#isBrief(gap)
        ? { peer, share: Math.round(100 * share) / 100, reason: gap.reason }
        : []
    })
  }

  /**
   * Whether a gap is too short to tell from the usual delays. Sites that train freely do not begin or end together, and
   * the final mean holds the last steps of each.
   */
  #isBrief(gap: Gap): boolean {
    const { plan, roster } = this.#c
    // The leads that pacing allows add up from neighbour to neighbour, which explains a lag but not an absence.
    const hops = gap.reason === 'absent' && roster.isLarge ? 1 : roster.hops
    const isRagged = plan.pace.mode === 'free' && (gap.reason === 'late' || gap.reason === 'stopped-early')
    return gap.steps < hops * MISSED.steps || (isRagged && gap.steps <= UNDER_WAY)
  }

  /** Whether this site's latest work is taking too long to reach the others. */
  get #isOverdue(): boolean {
    const { plan, lateSteps } = this.#c
    const late = this.unshared ?? lateSteps?.() ?? 0
    // A late update is still added whole, so it bears more delay than averaging does. Under a deadline, nobody waits for
    // averaging to catch up.
    const factor = this.unshared === undefined ? 2 : plan.pace.mode === 'deadline' ? 1 / 3 : 1
    return late > factor * Math.max(UNCOUNTED, MISSED.share * plan.stepsPerRun) && late * plan.stepMs > PROMPT_MS
  }

  /** The share of a run with a deadline that passed between a site's last heartbeat and the finding that it is away. */
  #unnoticed({ awaySince, seenAt }: Site): number {
    const { plan, roster } = this.#c
    if (plan.pace.mode !== 'deadline' || roster.isLarge || awaySince === undefined) return 0
    return Math.max(0, awaySince - seenAt) / (plan.stepMs * plan.stepsPerRun) || 0
  }

  get #position(): number {
    const { plan, step } = this.#c
    return plan.pace.mode === 'free' ? step() : this.done * (plan.steps ?? 1)
  }

  /**
   * Counts a step of this site, and notes which sites missed it.
   * @param done the share of the run that the model has reached with this step
   * @param sum whose gradients the step summed, where gradients are summed
   */
  onStep(done: number, sum?: SumOutcome): void {
    const { self, plan, roster } = this.#c
    const from = Math.max(0, this.#position - Number(plan.pace.mode === 'free'))
    const own = Number(sum?.contributors.includes(self) ?? true)
    this.#entry(self).steps += own
    this.newSteps += own
    if (sum) this.#noteSum(self, sum)
    if (this.unshared !== undefined) this.unshared++
    this.#sharing.steps++
    const training = roster.withData.filter(site => roster.isPresent(site)).length + 1
    if (training > 1 && this.#isOverdue) this.#sharing.overdue++
    this.#own.skipped += Math.max(0, this.done - this.#own.done)
    this.#own.done = done
    this.#own.givenUp += 1 - own
    this.#work += training * (plan.pace.mode === 'free' ? 1 : Math.max(0, done - this.done))
    this.done = done
    const to = this.#position
    const watched = new Set(roster.watched())
    for (const site of plan.pace.sites === 'replaceable' ? [] : roster.participants()) {
      const isWatched = site.hasParticipated && watched.has(site)
      if (!isWatched && (roster.isPresent(site) || site.hasFinished)) continue
      const entry = this.#entry(site.peer)
      const { gap } = entry
      // A short return does not make up for a long absence, so the earlier gap goes on.
      const goesOn = gap && from - gap.to <= (gap.to - gap.from) / 4
      // An absence ends when the site's work arrives, which on a busy link is long after the site itself.
      const reason = this.#whyOut(site) ?? (goesOn && this.#c.isUnmixed?.(site.peer) ? gap.reason : undefined)
      // The steps of a site that is no neighbour have arrived through others, and only its last heartbeat counts them.
      if (!isWatched && !entry.gap) this.credit(site.peer, site.status?.step ?? 0)
      if (!reason && sum) this.#noteSum(site.peer, sum)
      if (!reason) continue
      entry.gap = goesOn ? { ...gap, to, steps: gap.steps + 1 } : { from, to, steps: 1, reason }
      if (reason === 'stopped-early') continue
      const all = this.#missed.get(site.peer) ?? { from: 0, to: 0, steps: 0, reason }
      const unnoticed = gap?.to === from ? 0 : this.#unnoticed(site)
      remember(
        this.#missed,
        site.peer,
        { ...all, to: all.to + unnoticed + to - from, steps: all.steps + 1 },
        MOST_AUTHORS,
      )
    }
  }

  /** Records that averaging has brought a site's first `steps` steps into the model. */
  credit(peer: PeerId, steps: number): void {
    const entry = this.#entry(peer)
    entry.steps = Math.min(2 ** 39, Math.max(entry.steps, steps))
  }

  /** Takes back the count of a site's latest `steps`, which were still on their way when it went away. */
  discount(peer: PeerId, steps: number): void {
    const entry = this.#entry(peer)
    entry.steps = Math.max(0, entry.steps - steps)
  }

  /**
   * Takes over the total work from a neighbour with the same model, as far as it is plausible. A restarted site has
   * heard only some of a large swarm, so its own count is too low.
   */
  creditWork({ work = 0 }: ModelVersion): void {
    const most = (this.#c.roster.sites.length + 1) * (this.#c.plan.pace.mode === 'free' ? this.#position : this.done)
    this.#work = Math.max(this.#work, Math.min(most, work))
  }

  /** Whether a majority has gone on without this site. See `Majority`. */
  isLeftBehind(peer: PeerId): boolean {
    return this.#sites[peer]?.isLeftBehind === true
  }

  setLeftBehind(peer: PeerId, isLeftBehind: boolean): void {
    if (isLeftBehind) this.#entry(peer).isLeftBehind = true
    else delete this.#sites[peer]?.isLeftBehind
  }

  /**
   * Takes over the version of a model that the site has adopted.
   * @param done the share of the run at which the site goes on
   * @param retainsOwn whether the site's own work has stayed in the model
   */
  adopt(version: ModelVersion, done: number, retainsOwn: boolean): void {
    const [own, before] = [this.#own, { steps: this.#sites[this.#c.self]?.steps ?? 0, rollbacks: this.rollbacks }]
    this.#adopt(version, done, retainsOwn)
    this.#missed.clear()
    if (this.rollbacks > before.rollbacks) Object.assign(own, { done, skipped: Math.min(own.skipped, done) })
    else {
      // A site that was ahead makes the steps again that it gives up.
      Object.assign(own, { done, skipped: own.skipped + done - own.done })
      own.givenUp += before.steps - (this.#sites[this.#c.self]?.steps ?? 0)
    }
  }

  #adopt(version: ModelVersion, done: number, retainsOwn: boolean): void {
    const own = this.version
    this.newSteps = 0
    if (!retainsOwn) this.#sums.clear()
    const isRollback = version.rollbacks > this.rollbacks
    if (isRollback) this.rolledBackTo = done
    this.replacedSteps = isRollback ? 0 : stepsOf(own, this.#c.self)
    this.rollbacks = version.rollbacks
    this.done = done
    this.#work = workOf(version)
    // In a large swarm the model's holder has other neighbours, so this site retains its counts of its own neighbours'
    // steps. It takes the gaps from the holder, which knows who was absent.
    const counted = Object.entries(version.work !== undefined && !isRollback ? this.#sites : {})
    this.#sites = {
      ...Object.fromEntries(counted.map(([peer, { steps }]) => [peer, { steps }])),
      ...structuredClone(version.sites),
    }
    this.setLeftBehind(this.#c.self, false)
    const scaled = (at: number): number => this.#position * Math.min(1, at / (version.position || 1))
    for (const entry of Object.values(this.#sites))
      entry.gap &&= { ...entry.gap, from: scaled(entry.gap.from), to: scaled(entry.gap.to) }
    for (const peer of retainsOwn ? Object.keys(own.sites) : []) this.credit(peer, stepsOf(own, peer))
    if (retainsOwn || !this.unshared) return
    const [entry, made] = [this.#entry(this.#c.self), stepsOf(own, this.#c.self)]
    // A higher count means that the site trained on after its checkpoint, and may have shared those steps then.
    if (this.onlyHere > 0 && entry.steps <= made) {
      entry.steps = Math.max(0, Math.min(entry.steps, made - this.onlyHere))
      this.isOvercounted = true
    }
    this.unshared = 0
  }

  /** Returns why the model lacks a site's data, or undefined if it does not. */
  lackOf(peer: PeerId): MissingReason | undefined {
    const { steps = 0, lacking = 0 } = this.#sums.get(peer) ?? {}
    const isUnsummed = lacking >= Math.max(MISSED.steps, MOSTLY * steps, MISSED.share * this.#position)
    return this.#gapOf(peer) ?? (isUnsummed ? 'not-averaged' : undefined)
  }

  #noteSum(peer: PeerId, { contributors }: SumOutcome): void {
    const { steps = 0, lacking = 0 } = this.#sums.get(peer) ?? {}
    remember(
      this.#sums,
      peer,
      { steps: steps + 1, lacking: lacking + Number(!contributors.includes(peer)) },
      MOST_AUTHORS,
    )
  }

  /** Returns the reason for a site's latest gap, if the model has forgotten the site's data because of it. */
  #gapOf(peer: PeerId): MissingReason | undefined {
    if (this.#c.roster.isLarge && !Object.hasOwn(this.#sites, peer)) return undefined
    const [{ gap }, end] = [this.#entry(peer), this.#position]
    if (!gap || this.#isBrief(gap)) return undefined
    const hasSkipped = gap.reason === 'stopped-early' && gap.steps <= Math.min(SKIPPED.steps, SKIPPED.share * end)
    // A site with fewer steps begins its last one earlier, and that step stands for the rest of the run.
    const steps = this.#c.roster.get(peer)?.report?.plan.steps ?? Infinity
    const lastStep = gap.reason === 'stopped-early' && steps < (this.#c.plan.steps ?? 0) ? 1 / steps : 0
    return !(this.#c.averagesGradients && hasSkipped) && isForgotten(gap.from / end + lastStep, gap.to / end)
      ? gap.reason
      : undefined
  }

  /** Returns why a site is not contributing to the current step, or undefined if it is. */
  #whyOut(site: Site): Gap['reason'] | undefined {
    if (site.hasFinished) return site.report?.isOrdered ? undefined : 'stopped-early'
    if (!this.#c.roster.isPresent(site)) return 'absent'
    if (this.#c.roster.isApart(site)) return 'not-averaged'
    return site.isExcused ? 'slow' : undefined
  }

  /**
   * Returns a site's entry in the version. A new one displaces the entry with the fewest steps if the table is full.
   */
  #entry(peer: PeerId): ModelVersion['sites'][string] {
    if (Object.hasOwn(this.#sites, peer)) return this.#sites[peer]!
    const all = Object.entries(this.#sites).sort(([, a], [, b]) => a.steps - b.steps)
    if (all.length >= MOST_AUTHORS) delete this.#sites[all.find(([site]) => site !== this.#c.self)![0]]
    const gap = {
      from: this.#knownFrom,
      to: this.#position,
      steps: all.at(-1)?.[1].steps ?? 0,
      reason: 'late' as const,
    }
    // A new neighbour in a large swarm may have trained all along. A site that came late says so itself.
    this.#sites[peer] = { steps: 0, ...(gap.steps >= MISSED.steps && !this.#c.roster.isLarge && { gap }) }
    return this.#sites[peer]
  }
}
