import { MurmurError } from '../../core/errors.ts'
import { remember } from '../../core/math/remember.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { PeerId } from '../../network/transport.ts'
import { ANSWER_TIMEOUT } from './state-protocol.ts'

/** The milliseconds for which a joiner that found no place counts as waiting. It asks again every second. */
const WAITING_MS = 3000

/** The milliseconds for which a joiner that was late lets others go first. */
const YIELDS_MS = 100_000

const LOOK_MS = 250
const MOST_REMEMBERED = 4096

/**
 * Decides how long a joiner may hold one of the few places without saying what it wants. A slow phone and a peer that
 * only blocks the place look alike, so lateness costs nothing until another joiner needs that place.
 */
export class LateJoiners {
  readonly #clock: Clock
  /** Until when each late joiner yields. */
  readonly #late = new Map<PeerId, number>()
  #awaitedUntil = -Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records that a joiner found no place. Late ones displace nobody, or three slow phones would cut each other off. */
  turnAway(peer: PeerId): void {
    if (!this.isLate(peer)) this.#awaitedUntil = this.#clock.now() + WAITING_MS
  }

  isLate(peer: PeerId): boolean {
    return (this.#late.get(peer) ?? -Infinity) > this.#clock.now()
  }

  /** Whether a free place is reserved for another joiner than this one. */
  mustYield(peer: PeerId): boolean {
    return this.isLate(peer) && this.#isAwaited
  }

  /**
   * Waits for a joiner's message: for `dueMs`, and up to `ANSWER_TIMEOUT` longer while nobody needs its place.
   * @throws MurmurError `TIMED_OUT`
   */
  async wait<T>(
    peer: PeerId,
    dueMs: number,
    signal: AbortSignal,
    receive: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const over = new AbortController()
    try {
      return await withDeadline(this.#clock, dueMs + ANSWER_TIMEOUT, "a joiner's request", signal, inner =>
        Promise.race([receive(inner), this.#displace(peer, dueMs, over.signal)]),
      )
    } finally {
      over.abort('the wait is over')
    }
  }

  async #displace(peer: PeerId, dueMs: number, signal: AbortSignal): Promise<never> {
    await this.#clock.sleep(dueMs, signal)
    remember(this.#late, peer, this.#clock.now() + YIELDS_MS, MOST_REMEMBERED)
    while (!this.#isAwaited) await this.#clock.sleep(LOOK_MS, signal)
    throw new MurmurError({ code: 'TIMED_OUT', message: `Peer ${peer} is late, and another joiner needs its place` })
  }

  get #isAwaited(): boolean {
    return this.#awaitedUntil > this.#clock.now()
  }
}
