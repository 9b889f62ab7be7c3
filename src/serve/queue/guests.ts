import { MurmurError } from '../../core/errors.ts'
import type { GuestPlaces } from '../../peer/answering/guest-places.ts'
import type { FairQueue } from './fair-queue.ts'

/**
 * Lends the places of a queue that its own users do not need to other peers' requests. Nobody waits for one: a peer
 * that hears at once that there is none asks elsewhere. A host that holds some gets another only while more than those
 * are free.
 */
export class Guests implements GuestPlaces {
  readonly #queue: FairQueue
  /** The number of places that stay free for users. */
  readonly #reserved: number
  readonly #held = new Map<string, number>()

  constructor(queue: FairQueue, places: number) {
    this.#queue = queue
    this.#reserved = places > 1 ? 1 : 0
  }

  get free(): number {
    return Math.max(0, this.#queue.free - this.#reserved)
  }

  take(host: string): () => void {
    const held = this.#held.get(host) ?? 0
    if (this.free <= held) throw this.#busy()
    const leave = this.#queue.enterNow()
    this.#held.set(host, held + 1)
    return () => {
      leave()
      const left = this.#held.get(host)! - 1
      if (left > 0) this.#held.set(host, left)
      else this.#held.delete(host)
    }
  }

  #busy(): MurmurError {
    const { message, retryAfter } = this.#queue.full()
    return new MurmurError({ code: 'BUSY', message, details: { retryAfter } })
  }
}
