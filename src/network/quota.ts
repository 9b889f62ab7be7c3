import type { Clock } from '../core/time/clock.ts'

interface QuotaInit {
  /** How often something is admitted in a window. */
  most: number
  /** Milliseconds of a window. */
  ms: number
}

/** The largest number of peers or addresses counted in one window. Further ones are refused. */
const MOST_COUNTED = 4096

/** Limits how often each peer, or each address, may do something. */
export class Quota {
  readonly #clock: Pick<Clock, 'now'>
  readonly #init: QuotaInit
  readonly #counts = new Map<string, number>()
  #until = 0

  constructor(clock: Pick<Clock, 'now'>, init: QuotaInit) {
    this.#clock = clock
    this.#init = init
  }

  /** Counts one more time, and returns whether it is admitted. */
  admits(who: string): boolean {
    const now = this.#clock.now()
    if (now >= this.#until) {
      this.#counts.clear()
      this.#until = now + this.#init.ms
    }
    const count = this.#counts.get(who) ?? 0
    if (count >= this.#init.most || (count === 0 && this.#counts.size >= MOST_COUNTED)) return false
    this.#counts.set(who, count + 1)
    return true
  }
}
