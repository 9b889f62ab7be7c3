import type { Clock } from '../../core/time/clock.ts'
import { hostOfChannel } from '../../network/host.ts'
import type { Channel } from '../../network/transport.ts'

interface Reader {
  host: string
  /** Ends the transfer. */
  over: AbortController
}

/**
 * The joiners to which this peer is sending something large. There are few places, so they are shared fairly among the
 * hosts (network addresses) that joiners come from.
 */
export class Readers {
  readonly #clock: Clock
  /** The transfers under way, the latest last. */
  readonly #readers = new Set<Reader>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get count(): number {
    return this.#readers.size
  }

  /** Sends something to a joiner. @throws `GIVEN_UP` when another one needs its place */
  async serve(channel: Channel, signal: AbortSignal, send: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const reader = { host: hostOfChannel(channel), over: new AbortController() }
    this.#readers.add(reader)
    try {
      await send(AbortSignal.any([signal, reader.over.signal]))
    } catch (error) {
      throw reader.over.signal.aborted ? GIVEN_UP : error
    } finally {
      this.#readers.delete(reader)
    }
  }

  /**
   * Frees a place for a newcomer whose host has none, if another host has several: the latest of that host's joiners is
   * cut off, and comes back later.
   */
  async makeRoom(newcomer: Channel): Promise<void> {
    const readers = [...this.#readers]
    const placesOf = (host: string) => readers.filter(reader => reader.host === host).length
    if (placesOf(hostOfChannel(newcomer)) > 0) return
    readers.findLast(({ host }) => placesOf(host) > 1)?.over.abort(GIVEN_UP)
    await this.#clock.turn() // its place is free once its transfer has ended
  }
}

/** Why a transfer ends whose place another joiner needs. */
export const GIVEN_UP = new Error('The transfer slot went to a joiner from another host')
