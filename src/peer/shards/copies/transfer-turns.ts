import { remember } from '../../../core/math/remember.ts'
import type { Shard } from '../../../core/model/layout.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { settledDeadline } from '../../../core/time/deadline.ts'
import { Semaphore } from '../../../core/time/semaphore.ts'
import { ExchangeRefused } from '../../../exchange/failure.ts'
import type { PeerId } from '../../../network/transport.ts'
import { ANSWER_TIMEOUT, transferTimeout } from '../../transfer/state-protocol.ts'

/** The share of the time that failed transfers with one peer may take, in the long run. */
const LOST_SHARE = 0.05

/**
 * The milliseconds that failed transfers may take beyond that share and one deadline. An honest peer may stall, and the
 * fault may be this peer's own. It may stall twice with a small expert, but only once with a large one, whose deadline
 * holds up all others for minutes.
 */
const GRACE_MS = 1.5 * ANSWER_TIMEOUT

/** The largest number of transfers that run or wait for their turn. Further peers are told to come back. */
const MOST_WAITING = 8

const MOST_REMEMBERED = 4096

/**
 * Runs one transfer of an expert at a time, because transfers share memory. A peer that falls silent holds up all
 * others until the deadline, so a peer that has cost too much time is *barred*: it gets no turn for a while.
 */
export class TransferTurns {
  readonly #clock: Clock
  readonly #turns = new Semaphore(1)
  /** For each peer, when the time that was lost with it will be within `LOST_SHARE` again. */
  readonly #madeUp = new Map<PeerId, number>()
  readonly #graceMs: number
  #waiting = 0

  /** @param longest the number of values in the longest expert */
  constructor(clock: Clock, longest: number) {
    this.#clock = clock
    this.#graceMs = GRACE_MS + transferTimeout(longest)
  }

  /** Whether to refuse a peer that asks for a turn. */
  isBusy(peer: PeerId): boolean {
    return this.#waiting >= MOST_WAITING || this.isBarred(peer)
  }

  isBarred(peer: PeerId): boolean {
    return (this.#madeUp.get(peer) ?? 0) > this.#clock.now() + this.#graceMs / LOST_SHARE
  }

  /**
   * Runs a transfer with a peer in its turn. The deadline includes the wait.
   * @throws ExchangeRefused `busy` if the peer is barred by then
   */
  run<T>(
    peer: PeerId,
    { name, length }: Shard,
    signal: AbortSignal,
    task: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    this.#waiting += 1
    return settledDeadline(this.#clock, transferTimeout(length), `a transfer of ${name}`, signal, inner =>
      this.#turns.run(async () => {
        if (this.isBarred(peer)) throw new ExchangeRefused('busy')
        const begun = this.#clock.now()
        try {
          return await task(inner)
        } catch (error) {
          const from = Math.max(begun, this.#madeUp.get(peer) ?? 0)
          remember(this.#madeUp, peer, from + (this.#clock.now() - begun) / LOST_SHARE, MOST_REMEMBERED)
          throw error
        }
      }, inner),
    ).finally(() => {
      this.#waiting -= 1
    })
  }
}
