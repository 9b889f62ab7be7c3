import { remember } from '../../core/math/remember.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'
import type { ExchangeOutcome } from '../averager.ts'
import { MOST_REST_MS } from '../pairing/protocol.ts'

/** Milliseconds until the next offer to a partner that was busy, at least, or could not be reached. */
const LEAST_MS = 1000

/** The largest number of partners that are remembered. */
const MOST_PARTNERS = 4096

/**
 * Tracks when slower partners, such as phones, can afford their next exchange. They say it with each exchange; one that
 * refuses an offer all the same is left alone for twice as long. One that cannot be reached may be lost, which the
 * swarm learns seconds later.
 */
export class PartnerPace {
  readonly #clock: Pick<Clock, 'now'>
  readonly #paces = new Map<PeerId, { ms: number; next: number }>()

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  isDue(partner: PeerId): boolean {
    return this.#clock.now() >= (this.#paces.get(partner)?.next ?? 0)
  }

  /**
   * Records the outcome of an exchange.
   * @param rest the milliseconds for which the partner asked to be left alone
   * @returns milliseconds until the next offer to it
   */
  after(partner: PeerId, outcome: ExchangeOutcome, rest: number): number {
    const before = this.#paces.get(partner)?.ms ?? 0
    this.#paces.delete(partner)
    const ms = outcome === 'busy' ? Math.min(MOST_REST_MS, Math.max(LEAST_MS, 2 * before)) : rest
    const pause = outcome === 'unreachable' ? LEAST_MS : ms
    if (pause === 0) return 0
    remember(this.#paces, partner, { ms, next: this.#clock.now() + pause }, MOST_PARTNERS)
    return pause
  }
}
