import { remember } from '../../core/math/remember.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'

/**
 * The largest number of remembered decisions. It is more than a peer can answer within a deadline, and only bounds the
 * memory.
 */
const MAX_DECISIONS = 4096

/**
 * The exchanges that a responder applied, and what it answered, for as long as their initiators may ask. An exchange that is
 * remembered here is never applied again: that makes a repeated question harmless.
 */
export class Decisions<Answer> {
  readonly #clock: Clock
  readonly #ttl: number
  /** The answers by peer and id, oldest first. */
  readonly #answers = new Map<string, { answer: Promise<Answer>; until: number }>()

  /** @param ttl the milliseconds for which a decision is remembered */
  constructor(clock: Clock, ttl: number) {
    this.#clock = clock
    this.#ttl = ttl
  }

  /** The answer to a peer's exchange, if that was applied; otherwise undefined. */
  find(peer: PeerId, id: string): Promise<Answer> | undefined {
    this.#prune()
    return this.#answers.get(`${peer} ${id}`)?.answer
  }

  /** Records an exchange as applied. */
  remember(peer: PeerId, id: string, answer: Promise<Answer>): void {
    answer.catch(() => {}) // reported to the peer that asks
    this.#prune()
    remember(this.#answers, `${peer} ${id}`, { answer, until: this.#clock.now() + this.#ttl }, MAX_DECISIONS)
  }

  #prune(): void {
    const now = this.#clock.now()
    for (const [key, { until }] of this.#answers) {
      if (until > now) break
      this.#answers.delete(key)
    }
  }
}
