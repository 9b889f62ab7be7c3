import type { Clock } from '../../core/time/clock.ts'
import { progressClock } from '../../core/time/progress-clock.ts'
import type { PeerId } from '../../network/transport.ts'

/**
 * The most calls whose bytes count for one call. The limit ends a call that its peer has swallowed, although later
 * calls keep the link busy.
 */
const MOST_COMPANIONS = 32

/** The bytes that one call has moved. */
export class CallProgress {
  /** A clock for deadlines, which counts only the time in which nothing moves. */
  readonly clock: Pick<Clock, 'sleep'>
  /** The counters of this call and of those that share its link. */
  readonly #companions: Counters[]
  readonly #own: Counters = []

  /** @param others the open calls with the same peer, whose bytes then count for each other */
  constructor(clock: Pick<Clock, 'now' | 'sleep'>, others: Iterable<CallProgress>) {
    this.clock = progressClock(clock, () => this.moved)
    this.#companions = [this.#own]
    for (const other of others) {
      this.#companions.push(other.#own)
      if (other.#companions.length < MOST_COMPANIONS) other.#companions.push(this.#own)
    }
  }

  /** The bytes of this call and its companions so far. */
  get moved(): number {
    return this.#companions.flat().reduce((sum, counter) => sum + counter(), 0)
  }

  /** Adds a source of progress, which returns its bytes so far. */
  count(counter: () => number): void {
    this.#own.push(counter)
  }

  /** Replaces the counters by their totals. Otherwise each call would retain its companions, and they theirs. */
  end(): void {
    const own = constant(this.#own.reduce((sum, counter) => sum + counter(), 0))
    this.#companions.splice(0, Infinity, [constant(this.moved)])
    this.#own.splice(0, Infinity, own)
  }
}

type Counters = (() => number)[]

const constant = (bytes: number) => (): number => bytes

/**
 * Follows the calls between stages or slices. Calls with one peer share a connection, which serves them in no fair
 * order. So a call that waits behind others makes progress as long as they do.
 */
export class OpenCalls {
  readonly #clock: Pick<Clock, 'now' | 'sleep'>
  readonly #calls = new Map<CallProgress, PeerId>()

  constructor(clock: Pick<Clock, 'now' | 'sleep'>) {
    this.#clock = clock
  }

  get size(): number {
    return this.#calls.size
  }

  with(peer: PeerId): CallProgress[] {
    return [...this.#calls].flatMap(([call, other]) => (other === peer ? call : []))
  }

  /** Begins a call, which the caller must `end`. */
  begin(peer: PeerId): CallProgress {
    const call = new CallProgress(this.#clock, this.with(peer))
    this.#calls.set(call, peer)
    return call
  }

  end(call: CallProgress): void {
    this.#calls.delete(call)
    call.end()
  }
}
