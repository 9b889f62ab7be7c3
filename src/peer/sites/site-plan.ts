import type { PeerTrainer, StepReport } from '../../compute/trainer/trainer.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { SavedProgress } from '../../run/checkpoint/saved-progress.ts'
import { hasFrozenA } from '../../run/specification/private-defaults.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { type Pace, paceOf, servingPace } from '../../run/specification/sites.ts'
import type { Disclosure } from '../disclosure/disclosure.ts'
import { rulesOf } from '../member/rules.ts'
import { stepsOfSites } from './epochs.ts'

/** The number of steps over which a site's speed is measured. */
const RECENT = 16

/** Prevents a share that is a whole number of steps from being rounded down. */
const ROUNDING = 1e-6

/** Weighed by examples, a site counts at most this many times as much as the next largest. */
export const LARGEST_SHARE = 10

/** Under a deadline, a site lowers its learning rate beyond this multiple of the slowest one's speed, but not below this factor. */
const DAMPED = { beyond: 4, least: 1 / 16 }

/**
 * A loop's plan is far shorter than one of more than this many times its steps. With equal shares, the model of two
 * sites gets about twice the steps of the shorter plan, however long the other is.
 */
const FAR_SHORTER = 5

/** Nobody can verify another site's plan, so it lengthens a loop at most to these steps, or to so many times its own. */
const LONGEST_LOOP = { steps: 100_000, times: 10 }

interface SitePlanComponents {
  trainer: PeerTrainer
  clock: Clock
  disclosure?: Pick<Disclosure, 'isPrivate' | 'allows'>
  /** The trainer's step counter. */
  step(): number
  /** Returns the tokens that all sites have trained on. */
  swarmTokens(): number
}

/**
 * Turns a site's steps, or the clock, into the share of the run that is over, and gives its weight in averaging. Sites
 * compare this share, never their step counters.
 */
export class SitePlan {
  /** The step after which the site is done; undefined with a deadline, and for a loop that does not say. */
  steps: number | undefined
  /** The milliseconds that the site's steps have taken in this session. */
  computeMs = 0
  /** The milliseconds of a step at the slowest other site, where means are weighted by speed. */
  slowestMs = 0
  readonly pace: Pace
  /** Whether the run is measured in time or tokens, and not in steps. */
  readonly #hasDeadline: boolean
  readonly #isResumed: boolean
  readonly #c: SitePlanComponents
  readonly #run: RunSpecification
  readonly #cut = new AbortController()

  #mostExamples = Infinity
  /** The longest plan of another site, for a user's loop that has not chosen to ignore it. */
  #longest = 0
  readonly #recentMs: number[] = []
  /** Where counting goes on from: the start, a checkpoint, or where this site rejoined the others. */
  #origin: { done: number; step: number; time?: number | undefined } = { done: 0, step: 0 }

  constructor(components: SitePlanComponents, run: RunSpecification, saved?: SavedProgress) {
    this.#c = components
    this.#run = run
    this.#isResumed = saved !== undefined
    this.#hasDeadline = (run.time ?? run.tokens) !== undefined

    if (saved?.isCut) this.#cut.abort('the run is over')
    const { totalSteps } = components.trainer.description
    if (!this.#hasDeadline) this.steps = this.isOwnLoop ? totalSteps : (saved?.steps ?? run.steps)
    if (this.steps && saved?.ownSteps && saved.ownSteps <= this.steps)
      this.steps = Math.max(this.steps, saved.steps ?? 0)
    const pace = paceOf(run, this.steps !== undefined)
    const { stage, slice } = components.trainer
    this.pace = (stage ?? slice)?.index ? servingPace(pace) : pace
    if (saved?.done !== undefined && (this.#hasDeadline || (this.isOwnLoop && saved.steps === this.steps)))
      this.#origin = { done: saved.done, step: components.step() }
  }

  /** Whether a user's loop makes the steps. */
  get isOwnLoop(): boolean {
    return this.#c.trainer.finished !== undefined
  }

  /** The plan of a user's loop, if it has been lengthened. */
  get ownSteps(): number | undefined {
    const { totalSteps } = this.#c.trainer.description
    return this.isOwnLoop && this.steps !== undefined && this.steps !== totalSteps ? totalSteps : undefined
  }

  /** The longest plan of another site, if this loop's is far shorter. */
  get neededSteps(): number | undefined {
    const isFarShorter = this.#longest > FAR_SHORTER * Math.max(this.steps ?? Infinity, this.stepsPerRun)
    return isFarShorter ? this.#longest : undefined
  }

  /** The share of the run that is over, in [0, 1]; 0 for a loop without a known end. */
  get done(): number {
    const { clock, step, swarmTokens } = this.#c
    const { time, tokens } = this.#run
    const origin = this.#origin
    if (this.cut.aborted) return 1
    if (tokens !== undefined) return Math.min(1, Math.max(origin.done, swarmTokens() / tokens))
    // Only durations are compared, so the sites' dates do not matter.
    if (time !== undefined)
      return Math.min(1, origin.done + (origin.time === undefined ? 0 : (clock.now() - origin.time) / (1000 * time)))
    if (step() >= (this.steps ?? Infinity)) return 1
    return Math.min(1, origin.done + (step() - origin.step) / this.stepsPerRun)
  }

  /** Whether the run's time or tokens are used up. */
  get isPastDeadline(): boolean {
    return this.#hasDeadline && this.done >= 1
  }

  /** The steps that a whole run would have at the site's present rate; Infinity if that is unknown. */
  get stepsPerRun(): number {
    const { time, tokens } = this.#run
    if (time !== undefined) return (1000 * time) / this.stepMs
    if (tokens !== undefined) return this.#c.step() / this.done || Infinity
    return Math.max(1, (this.steps ?? Infinity) - this.#origin.step) / Math.max(ROUNDING, 1 - this.#origin.done)
  }

  /**
   * The site's number of examples. A private site rounds it, since differential privacy does not cover the exact
   * number. A site that withholds it plans as if it did not know it, or its steps and weight would give it away.
   */
  get examples(): number | undefined {
    if (this.#c.disclosure?.allows('size') === false) return undefined
    const { examples } = this.#c.trainer.description
    return examples && this.#c.disclosure?.isPrivate ? Number(examples.toPrecision(2)) : examples
  }

  /** How much the site should count in the model; 0 if that is unknown. */
  get share(): number {
    return this.#run.sites?.weights === 'examples' ? Math.min(this.examples ?? 0, this.#mostExamples) : 1
  }

  /**
   * The site's weight in exchanges: its `share` per step. Gossip preserves the weighted sum of all updates, so a site's
   * influence is its weight times its steps. Those of a far shorter plan count only as much as the others' each, or
   * they would undo most of those.
   */
  get weight(): number | undefined {
    if (this.pace.servesSites) return undefined
    const { share } = this
    const steps = this.neededSteps ?? this.stepsPerRun
    return (this.#hasDeadline ? (share * this.stepMs) / this.damping : share / steps) || undefined
  }

  /** A factor of the learning rate. At the full rate, a much faster site forgets the others between two of its exchanges. */
  get damping(): number {
    if (this.isOwnLoop || this.slowestMs === 0 || this.stepMs === 0) return 1
    return Math.min(1, Math.max(DAMPED.least, (DAMPED.beyond * this.stepMs) / this.slowestMs))
  }

  /** Fires when the run turns out to be over before its planned end. */
  get cut(): AbortSignal {
    return this.#cut.signal
  }

  endNow(): void {
    this.#cut.abort('the run is over')
  }

  /** Starts the run's clock, unless it is running. */
  begin(): void {
    this.#origin.time ??= this.#c.clock.now()
  }

  onStep({ stepMs, wallMs }: StepReport): void {
    this.computeMs += stepMs
    if (this.#recentMs.push(wallMs) > RECENT) this.#recentMs.shift()
  }

  /** Returns the last step that does not take the site beyond this share of the run. */
  stepAt(done: number): number {
    return this.#origin.step + Math.floor((done - this.#origin.done) * this.stepsPerRun + ROUNDING)
  }

  /**
   * Lengthens a run of `epochs` for the other sites' numbers of examples. A private site is not lengthened, because its
   * budget is laid out for the founder's steps.
   */
  fit(examples: readonly number[]): void {
    this.#mostExamples = LARGEST_SHARE * Math.max(0, ...examples) || Infinity
    // Sites that sum their gradients need one schedule, so there the run's private defaults decide for all.
    const { averaging, model } = this.#run
    const isFixed = rulesOf({ averaging }).needsEqualState ? hasFrozenA(model) : this.#c.trainer.description.privacy
    if (this.steps === undefined || this.isOwnLoop || isFixed) return
    this.steps = Math.max(
      this.steps,
      stepsOfSites(this.#run, this.pace.servesSites ? examples : [this.examples ?? 0, ...examples]),
    )
  }

  /**
   * Gives a user's loop the steps of the longest other plan, for the part of the run that it attends.
   * @param lengthens see `LoopNotes`. A loop that takes it back returns to its own plan.
   */
  follow(longest: number, lengthens: boolean | undefined): void {
    const { totalSteps: own } = this.#c.trainer.description
    if (own === undefined || this.steps === undefined || this.pace.mode !== 'paced' || this.cut.aborted) return
    if (lengthens !== undefined) this.#longest = longest
    if (lengthens === false) this.steps = own
    if (!(lengthens ?? this.ownSteps) || longest <= this.steps) return
    // A run that was over goes on, because another site has come back with more steps.
    if (this.#origin.done >= 1) this.#origin = { ...this.#origin, done: 0, step: 0 }
    const attended = this.#origin.step + Math.round((1 - this.#origin.done) * longest)
    const most = Math.max(LONGEST_LOOP.steps, LONGEST_LOOP.times * own)
    this.steps = Math.max(this.steps, Math.min(longest, attended, most))
  }

  /**
   * Makes the site go on from this share of the run. A user's loop that is running spreads its remaining steps over the
   * rest, unless it may have resumed from an old checkpoint.
   * @returns the step to go on from
   */
  moveTo(done: number): number {
    const { trainer, clock, step } = this.#c
    if (this.cut.aborted || Math.abs(done - this.done) * this.stepsPerRun < ROUNDING) return step()
    const { time } = this.#origin
    const planned = Math.floor(done * (this.steps ?? 0) + ROUNDING)
    const loopFollows = trainer.description.skipsSteps && (time === undefined || this.#isResumed || planned < step())
    const follows = !this.#hasDeadline && (!this.isOwnLoop || loopFollows)
    // Only `begin` starts the clock: a joiner may still have to wait for the founder's quorum.
    const now = time === undefined ? undefined : clock.now()
    this.#origin = follows ? { done: 0, step: 0, time } : { done, step: step(), time: now }
    return follows ? planned : step()
  }

  /**
   * The mean milliseconds of the recent steps, without the slowest, in which the machine may have slept. During the
   * first step it is the time so far.
   */
  get stepMs(): number {
    if (this.#recentMs.length === 0) return Math.max(0, this.#c.clock.now() - (this.#origin.time ?? Infinity))
    const times = this.#recentMs.toSorted((a, b) => b - a).slice(this.#recentMs.length > 2 ? 1 : 0)
    return times.reduce((sum, ms) => sum + ms / times.length, 0)
  }
}
