import { type Gap, MOST_AUTHORS, type ModelVersion, stepsOf } from '../../core/model-version.ts'
import type { SumOutcome } from '../../core/parameters.ts'
import { remember } from '../../core/remember.ts'
import type { MissingReason } from '../../core/run-report.ts'
import type { PeerId } from '../../network/transport.ts'
import type { SavedProgress } from '../../run/checkpoint/saved-progress.ts'
import type { Roster, Site } from '../training/progress/roster.ts'
import type { SitePlan } from '../training/progress/site-plan.ts'

/** A site is missing from the model if it was out for this share of the run and these steps, and came back for little of the rest. */
const MISSED = { share: 0.05, steps: 3, ofRest: 0.6 }

/** A loss scaler skips steps that overflow, so under all-reduce a loop may end so much earlier. */
const SKIPPED = { steps: 16, share: 0.25 }

/** Steps that gossip usually has under way. Losing them is worth neither a copy of the model nor a fresh optimizer. */
const UNDER_WAY = 24

/** @param from @param to shares of the run between which the others trained without it */
export const isForgotten = (from: number, to: number): boolean =>
  to - from > MISSED.share && to - from > MISSED.ofRest * (1 - from)

const workOf = (version: ModelVersion): number =>
  version.work ?? (version.done ?? version.position) * Object.keys(version.sites).length

interface TrackerComponents {
  self: PeerId
  plan: SitePlan
  roster: Roster
  averagesGradients: boolean
  step(): number
}

/** Keeps the version of this site's model up to date. */
export class ModelVersionTracker {
  rollbacks: number
  /** See `ModelVersion`. It stays behind the plan's when the site sleeps or the run is cut short. */
  done: number
  /** This site's steps since it started or took a model. */
  newSteps = 0
  /** `done` when it followed a rollback in this session. */
  rolledBackTo = 1
  /** Under `pairwise`: this site's steps that no exchange has carried yet. The others count them all the same. */
  unshared: number | undefined
  /** Whether it has given those up in this session, so that the others' count of its steps is too high. */
  isOvercounted = false
  readonly #c: TrackerComponents
  #sites: ModelVersion['sites']
  /** See `ModelVersion.work`. */
  #work: number
  /** By site: the steps of this session at which it was present, and how many of their sums lacked its gradient. */
  readonly #sums = new Map<PeerId, { steps: number; lacking: number }>()
  /** The position before which nothing is known. */
  readonly #knownFrom: number

  constructor(components: TrackerComponents, saved: SavedProgress | undefined) {
    const { self, plan, step } = components
    const { modelVersion: version, sites = [] } = saved ?? {}
    this.#c = components
    this.rollbacks = version?.rollbacks ?? 0
    this.unshared = saved?.unshared
    this.done = version?.done ?? saved?.stoppedAt ?? plan.done
    // A checkpoint of an earlier release has only its step.
    const guessed = [{ peer: self, gap: undefined }, ...sites].slice(0, MOST_AUTHORS)
    this.#sites =
      structuredClone(version?.sites) ??
      Object.fromEntries(guessed.map(({ peer, gap }) => [peer, { steps: step(), gap: gap as Gap | undefined }]))
    this.#work = version ? workOf(version) : 0
    this.#knownFrom = version ? 0 : this.#position
    // This site stopped while it was still waiting for these, so they may be the ones that went on.
    for (const { peer, isExcused } of sites) if (!isExcused) this.setLeftBehind(peer, false)
  }

  /** A copy. */
  get version(): ModelVersion {
    const done = this.#c.plan.pace.mode === 'free' ? undefined : this.done
    const work = this.#c.roster.isLarge && { work: this.#work }
    // `structuredClone` is several times slower, and every comparison of two sites takes copies.
    const sites = { ...this.#sites }
    for (const [peer, entry] of Object.entries(sites))
      sites[peer] = entry.gap ? { ...entry, gap: { ...entry.gap } } : { ...entry }
    return { rollbacks: this.rollbacks, done, position: this.#position, ...work, sites }
  }

  /** Its own steps that any other model lacks, whatever its version says. */
  get onlyHere(): number {
    const { unshared = 0 } = this
    return unshared > UNDER_WAY ? unshared : 0
  }

  get #position(): number {
    const { plan, step } = this.#c
    return plan.pace.mode === 'free' ? step() : this.done * (plan.steps ?? 1)
  }

  /** Counts a step of this site, which took the model to `done`, and notes who missed it. @param sum of its gradients */
  onStep(done: number, sum?: SumOutcome): void {
    const { self, plan, roster } = this.#c
    const from = Math.max(0, this.#position - Number(plan.pace.mode === 'free'))
    const own = Number(sum?.contributors.includes(self) ?? true)
    this.#entry(self).steps += own
    this.newSteps += own
    if (sum) this.#noteSum(self, sum)
    if (this.unshared !== undefined) this.unshared++
    const training = roster.withData.filter(site => roster.isPresent(site)).length + 1
    this.#work += training * (plan.pace.mode === 'free' ? 1 : Math.max(0, done - this.done))
    this.done = done
    const to = this.#position
    const watched = new Set(roster.watched())
    for (const site of plan.pace.sites === 'replaceable' ? [] : roster.participants()) {
      const isWatched = site.hasParticipated && watched.has(site)
      if (!isWatched && (roster.isPresent(site) || site.hasFinished)) continue
      const [entry, reason] = [this.#entry(site.peer), this.#whyOut(site)]
      // The steps of a distant site have come through others, and only its last heartbeat has counted them.
      if (!isWatched && !entry.gap) this.credit(site.peer, site.status?.step ?? 0)
      if (!reason && sum) this.#noteSum(site.peer, sum)
      if (!reason) continue
      const { gap } = entry
      // A return for less time than it had been away does not make up for it.
      const goesOn = gap && from - gap.to <= (gap.to - gap.from) / 4
      entry.gap = goesOn ? { ...gap, to, steps: gap.steps + 1 } : { from, to, steps: 1, reason }
    }
  }

  /** Averaging has brought so many of a site's steps into the model. */
  credit(peer: PeerId, steps: number): void {
    const entry = this.#entry(peer)
    entry.steps = Math.min(2 ** 39, Math.max(entry.steps, steps))
  }

  /** A restarted site has heard only part of a large swarm, so it takes the count of a neighbour with the same model. */
  creditWork({ work = 0 }: ModelVersion): void {
    const most = (this.#c.roster.sites.length + 1) * (this.#c.plan.pace.mode === 'free' ? this.#position : this.done)
    this.#work = Math.max(this.#work, Math.min(most, work))
  }

  /** See `Majority`. */
  isLeftBehind(peer: PeerId): boolean {
    return this.#sites[peer]?.isLeftBehind === true
  }

  setLeftBehind(peer: PeerId, isLeftBehind: boolean): void {
    if (isLeftBehind) this.#entry(peer).isLeftBehind = true
    else delete this.#sites[peer]?.isLeftBehind
  }

  /** The site has taken this model, and stands at `done`. @param keepsOwn whether its own work has stayed in it */
  adopt(version: ModelVersion, done: number, keepsOwn: boolean): void {
    const own = this.version
    this.newSteps = 0
    if (!keepsOwn) this.#sums.clear()
    const isRollback = version.rollbacks > this.rollbacks
    if (isRollback) this.rolledBackTo = done
    this.rollbacks = version.rollbacks
    this.done = done
    this.#work = workOf(version)
    // The holder in a large swarm has other neighbours, so this site goes on counting the steps of its own. The holder knows who was absent.
    const counted = Object.entries(version.work !== undefined && !isRollback ? this.#sites : {})
    this.#sites = {
      ...Object.fromEntries(counted.map(([peer, { steps }]) => [peer, { steps }])),
      ...structuredClone(version.sites),
    }
    this.setLeftBehind(this.#c.self, false)
    const scaled = (at: number): number => this.#position * Math.min(1, at / (version.position || 1))
    for (const entry of Object.values(this.#sites))
      entry.gap &&= { ...entry.gap, from: scaled(entry.gap.from), to: scaled(entry.gap.to) }
    for (const peer of keepsOwn ? Object.keys(own.sites) : []) this.credit(peer, stepsOf(own, peer))
    if (keepsOwn || !this.unshared) return
    const [entry, made] = [this.#entry(this.#c.self), stepsOf(own, this.#c.self)]
    // A higher count means that the site trained on after this checkpoint, and may have shared them then.
    if (this.onlyHere > 0 && entry.steps <= made) {
      entry.steps = Math.max(0, Math.min(entry.steps, made - this.onlyHere))
      this.isOvercounted = true
    }
    this.unshared = 0
  }

  /** Why the model lacks a site's data, if it does. */
  lackOf(peer: PeerId): MissingReason | undefined {
    const { steps = 0, lacking = 0 } = this.#sums.get(peer) ?? {}
    const isUnsummed = lacking >= Math.max(MISSED.steps, steps / 2, MISSED.share * this.#position)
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

  #gapOf(peer: PeerId): MissingReason | undefined {
    if (this.#c.roster.isLarge && !Object.hasOwn(this.#sites, peer)) return undefined
    const [{ gap }, end] = [this.#entry(peer), this.#position]
    // Leads add up from neighbour to neighbour, but explain no absence.
    const hops = gap?.reason === 'absent' && this.#c.roster.isLarge ? 1 : this.#c.roster.hops
    if (!gap || gap.steps < hops * MISSED.steps) return undefined
    const hasSkipped = gap.reason === 'stopped-early' && gap.steps <= Math.min(SKIPPED.steps, SKIPPED.share * end)
    return !(this.#c.averagesGradients && hasSkipped) && isForgotten(gap.from / end, gap.to / end)
      ? gap.reason
      : undefined
  }

  #whyOut(site: Site): Gap['reason'] | undefined {
    if (site.hasFinished) return site.report?.isOrdered ? undefined : 'stopped-early'
    if (!this.#c.roster.isPresent(site)) return 'absent'
    if (this.#c.roster.isApart(site)) return 'not-averaged'
    return site.isExcused ? 'slow' : undefined
  }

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
