import { median } from '../../core/math/median.ts'
import type { Clock } from '../../core/time/clock.ts'

const REMEMBERED = 16

/** The ends of so many steps are known. An older age is estimated from their pace. */
const MOST_ENDS = 1024

/**
 * Measures how long a peer's steps take. Partners have to wait for a step's end, because some values are read, and all
 * are changed, only between two steps.
 */
export class StepTime {
  readonly #clock: Pick<Clock, 'now'>
  readonly #latest: number[] = []
  /** When the step under way began; undefined before the first one ended, as nobody said when that began. */
  #begun: number | undefined
  readonly #ends: number[] = []

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  /** A step is over, and the next one begins. @param steps how many have ended, since they may be reported in bunches */
  next(steps = 1): void {
    const now = this.#clock.now()
    for (let i = 0; i < Math.min(steps, MOST_ENDS); i++) this.#ends.push(now)
    this.#ends.splice(0, this.#ends.length - MOST_ENDS)
    if (this.#begun !== undefined) this.#latest.push(now - this.#begun)
    if (this.#latest.length > REMEMBERED) this.#latest.shift()
    this.#begun = now
  }

  /** The steps that have ended after a time on this peer's clock: the age of values that were read then. */
  since(time: number): number {
    const known = this.#ends.length - 1 - this.#ends.findLastIndex(end => end <= time)
    if (known < MOST_ENDS) return known
    const first = this.#ends[0]!
    const last = this.#ends.at(-1)!
    return Math.round((known * (last - time)) / Math.max(1, last - first))
  }

  /**
   * Estimates how many more steps will have ended when a change is applied that is submitted in so many milliseconds. It
   * is applied at the end of the step that is then under way, or at once by a peer that has paused its steps.
   */
  ahead(ms: number): number {
    if (this.#begun === undefined || this.#latest.length === 0) return 0
    const usual = median(this.#latest)
    const elapsed = this.#clock.now() - this.#begun
    if (elapsed > 2 * usual || usual === 0) return 0
    return 1 + Math.floor((elapsed < usual ? elapsed + ms : ms) / usual)
  }

  /** Milliseconds of the slowest of the latest steps, the one under way among them; 0 before the first one ended. */
  get slowest(): number {
    return this.#begun === undefined ? 0 : Math.max(this.#clock.now() - this.#begun, ...this.#latest)
  }
}
