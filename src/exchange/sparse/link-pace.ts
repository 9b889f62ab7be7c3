import { median } from '../../core/math/median.ts'
import type { LinkPacing } from '../averager.ts'
import type { Feeds } from './feeds.ts'
import { lengthOf } from './ranges.ts'
import type { SharedSum, SparseComponents } from './shared-sum.ts'

/**
 * The bytes a parameter that a site should be able to send each other site over a whole run:
 * docs/internals/decisions/sparse-updates.md#the-pace-of-a-run.
 */
const TAUGHT_BYTES = 10

/**
 * The factor by which a link needs longer than its rate suggests. Updates leave in turns, take only a share of their
 * time, and carry notes beside their entries.
 */
const OVERHEAD = 1.5

/** The most by which the links slow the steps down, whatever other sites claim. */
const MOST_SLOWDOWN = 100

/** A site whose link needs this many times as long as the run takes has to make do with rarer updates. */
const LEFT_BEHIND = 2

/** A link that was the limit stays so while it is busy for this share of a step, so that the pace does not flap. */
const STILL_LIMITED = 1 / 2

/** The first `steps` of a run of up to `longestRun` teach much, so their updates must show a slow link soon. */
const EARLY = { steps: 10, longestRun: 200 }

/** The number of recent steps from which the time of computing is taken. */
const RECENT = 16

/** A run that the links make longer than both of these needs its founder's consent. */
const LONG_WAIT = { slowdown: 10, ms: 3_600_000 }

export const isLongWait = (totalMs: number, computeMs: number): boolean =>
  totalMs > Math.max(LONG_WAIT.ms, LONG_WAIT.slowdown * computeMs)

/**
 * Returns the bytes that a site's link should have time to carry to each other site over a run.
 * @param passBytes the most bytes that one update of every range has. A step sends no more than that.
 */
const taughtBytes = (values: number, steps: number, passBytes: number): number =>
  OVERHEAD * Math.min(TAUGHT_BYTES * values, steps * passBytes)

/** Returns the milliseconds that a run's steps take with their waits, if a link carries `rate` bytes a millisecond to each site. */
export function pacedMs(run: Record<'values' | 'steps' | 'passBytes' | 'computeMs', number>, rate: number): number {
  const { values, steps, passBytes, computeMs } = run
  return Math.max(computeMs, Math.min(MOST_SLOWDOWN * computeMs, taughtBytes(values, steps, passBytes) / rate))
}

export interface LinkPaceComponents extends SparseComponents {
  sum: Pick<SharedSum, 'claimsOf'>
  feeds: Pick<Feeds, 'sendingRate'>
}

/**
 * Decides how slowly a run by steps must go under `sparse` averaging, so that its links have time to carry what the
 * sites learn. Sending the rest after the last step would come too late, since no step can then build on it.
 *
 * Each site measures how long the run would take on its own link, and announces that. All go at the pace of the
 * median site, so that one slow link does not set everybody's.
 */
export class LinkPace {
  /** The milliseconds that this site's link needs over the whole run; 0 if it does not ask for any. */
  claimedMs = 0
  /** The least milliseconds from the beginning of one step to that of the next. */
  stepMs = 0
  readonly #c: LinkPaceComponents
  /** The number of trained values. */
  readonly #values: number
  readonly #passBytes: number
  /** The milliseconds that the recent steps took without any wait. */
  readonly #computed: number[] = []
  /** When the trainer was last let go on, and after which step. */
  #released: { at: number; step: number } | undefined
  #step = 0
  #counted = 0

  /** @param passBytes see `taughtBytes` */
  constructor(components: LinkPaceComponents, passBytes: number) {
    this.#c = components
    this.#passBytes = passBytes
    this.#values = components.ranges.reduce((total, { tensors }) => total + lengthOf(tensors), 0)
  }

  get #steps(): number {
    return this.#c.contribution?.pacedSteps?.() ?? Infinity
  }

  /** The figures of the pace, while the links set it. */
  get pacing(): LinkPacing | undefined {
    const computeMs = median(this.#computed)
    return this.stepMs > computeMs ? { stepMs: this.stepMs, computeMs } : undefined
  }

  /** The factor by which the links slow the steps down. */
  get slowdown(): number {
    const { stepMs = 1, computeMs = 1 } = this.pacing ?? {}
    return stepMs / computeMs
  }

  /** The milliseconds for which the next step should wait. */
  get waitMs(): number {
    const { at = -Infinity, step = 0 } = this.#released ?? {}
    return this.pacing && this.#step > step ? Math.max(0, at + this.stepMs - this.#c.clock.now()) : 0
  }

  /** Whether these are the first steps of a run so short that they matter. */
  get isEarly(): boolean {
    return this.#counted > 0 && this.#counted <= EARLY.steps && this.#steps <= EARLY.longestRun
  }

  /** Whether steps of this length, with all waits, are too quick for this site's link. */
  isLeftBehind(stepMs: number): boolean {
    return this.claimedMs > LEFT_BEHIND * this.#steps * stepMs
  }

  /**
   * Returns the longest period at which the run sends enough, or Infinity if the steps do not wait for this site's link.
   */
  longestPeriod(stepMs: number): number {
    return this.isLeftBehind(stepMs)
      ? Infinity
      : Math.floor((this.#steps * this.#passBytes) / (TAUGHT_BYTES * this.#values))
  }

  /** Call it when the trainer may go on. */
  onReleased(): void {
    this.#released = { at: this.#c.clock.now(), step: this.#step }
  }

  /** @param ownBytes the bytes that this site's updates of one step would have on a fast link */
  onStep(step: number, ownBytes: number): void {
    const { clock, feeds, sites, sum } = this.#c
    if (this.#released?.step === this.#step && this.#computed.push(clock.now() - this.#released.at) > RECENT)
      this.#computed.shift()
    this.#step = step
    this.#counted++
    const [steps, rate = Infinity, computeMs] = [this.#steps, feeds.sendingRate, median(this.#computed)]
    // A link that carries all that the processor affords is not the limit, however little that is.
    const isLimit = steps < Infinity && ownBytes / rate > (this.claimedMs > 0 ? STILL_LIMITED : 1) * computeMs
    this.claimedMs = isLimit ? taughtBytes(this.#values, steps, this.#passBytes) / rate : 0
    const usualMs = median([this.claimedMs, ...sites().map(site => sum.claimsOf(site)?.linkMs ?? 0)])
    this.stepMs = Math.min(usualMs / steps, MOST_SLOWDOWN * computeMs)
  }
}
