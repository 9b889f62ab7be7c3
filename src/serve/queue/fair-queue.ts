import type { Clock } from '../../core/time/clock.ts'
import { abortable } from '../../core/time/deadline.ts'
import { Turns } from './turns.ts'

export interface FairQueueInit {
  /** The number of requests that have a place at the same time. Must be an integer >= 1. */
  places: number
  /** The number of requests that may wait for one. Must be an integer >= 0. */
  waiting: number
}

/** The error for a request that finds no room in the queue. */
export class QueueFull extends Error {
  /** The seconds after which there is probably room. */
  readonly retryAfter: number

  constructor(retryAfter: number) {
    super(`Too many requests are waiting: try again in ${retryAfter} s`)
    this.retryAfter = retryAfter
  }
}

interface Waiting extends PromiseWithResolvers<void> {
  /** Whether the request has got a place. */
  begun: boolean
}

/** The weight of the newest request in the mean time for which one holds its place. */
const NEWEST = 0.2

const MOST_RETRY_SECONDS = 60

/** Who sends a request: an address, and a user there. An address does not get more turns by naming more users. */
export type Client = readonly [address: string, user: string]

/**
 * Limits how many requests are answered at once: each needs a place. The others wait in a queue in which clients take
 * turns: however many requests one of them sends, another's first comes next. When the queue is full, the client with
 * the most waiting requests gives way.
 */
export class FairQueue {
  readonly #clock: Pick<Clock, 'now'>
  readonly #init: FairQueueInit
  readonly #turns = new Turns<Waiting>()
  #closed: Error | undefined
  #busy = 0
  #meanMs = 1000

  constructor(clock: Pick<Clock, 'now'>, init: FairQueueInit) {
    this.#clock = clock
    this.#init = init
  }

  /** The number of requests that have a place. */
  get busy(): number {
    return this.#busy
  }

  /** The number of places that nobody has. */
  get free(): number {
    return this.#init.places - this.#busy
  }

  get waiting(): number {
    return this.#turns.size
  }

  /**
   * Waits for a place.
   * @returns a function that frees it; call it once
   * @throws QueueFull; the signal's reason; why the queue was closed
   */
  async enter(client: Client, signal: AbortSignal): Promise<() => void> {
    signal.throwIfAborted()
    if (this.#closed) throw this.#closed
    if (this.free > 0) this.#busy++
    else await this.#wait(client, signal)
    return this.#begin()
  }

  /**
   * Takes a free place without waiting.
   * @returns a function that frees it; call it once
   * @throws QueueFull if there is none; why the queue was closed
   */
  enterNow(): () => void {
    if (this.#closed) throw this.#closed
    if (this.free === 0) throw this.full()
    this.#busy++
    return this.#begin()
  }

  /** Refuses all that wait, and all that come. */
  close(reason: Error): void {
    this.#closed ??= reason
    for (let next = this.#turns.take(); next; next = this.#turns.take()) next.reject(reason)
  }

  async #wait(client: Client, signal: AbortSignal): Promise<void> {
    if (this.waiting >= this.#init.waiting) this.#makeRoom(client)
    const own: Waiting = { ...Promise.withResolvers<void>(), begun: false }
    this.#turns.add(client, own)
    try {
      await abortable(own.promise, signal)
    } catch (error) {
      if (own.begun) this.#leave()
      else this.#turns.remove(client, own)
      throw error
    }
  }

  /** Refuses the newest request of the client with the most waiting, or throws if that is the client that asks. */
  #makeRoom(client: Client): void {
    const last = this.#turns.makeRoom(client)
    if (!last) throw this.full()
    last.reject(this.full())
  }

  #begin(): () => void {
    const since = this.#clock.now()
    return () => {
      this.#meanMs += NEWEST * (this.#clock.now() - since - this.#meanMs)
      this.#leave()
    }
  }

  /** Returns the error for a full queue, which says when there is probably room. */
  full(): QueueFull {
    const seconds = Math.ceil((this.#meanMs * (this.waiting + 1)) / this.#init.places / 1000)
    return new QueueFull(Math.min(seconds, MOST_RETRY_SECONDS))
  }

  /** Passes the place on to the request whose turn it is. */
  #leave(): void {
    const next = this.#turns.take()
    if (!next) {
      this.#busy--
      return
    }
    next.begun = true
    next.resolve()
  }
}
