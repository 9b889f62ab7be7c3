import { MurmurError } from '../../core/errors.ts'
import { median } from '../../core/math/median.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'

/**
 * The milliseconds for which a caller may hold a place that others wait for: `first` until some call has finished, and
 * then `factor` times the usual duration, but at least `least`. The time doubles with every place that is taken back
 * until a call finishes, since all callers may be slow.
 */
const PATIENCE = { first: 30_000, least: 5000, factor: 8 }

/** The number of callers whose latest duration is remembered. Each counts once, so that none decides what is usual. */
const REMEMBERED = 64

/** The milliseconds between two checks of who holds a place for too long. */
const LOOK_MS = 1000

/** The error of a call that has held its place for too long while others waited. */
export class PlaceTaken extends MurmurError {
  constructor() {
    super({ code: 'TIMED_OUT', message: 'Other callers are waiting for this slot' })
  }
}

interface Place {
  peer: PeerId
  since: number
  /** Aborts the task that holds the place. */
  over: AbortController
}

interface Waiting {
  peer: PeerId
  enter: PromiseWithResolvers<Place>
}

/**
 * Shares a peer's room for micro-batches among the peers that call its stage or slice. Each micro-batch takes one
 * *place*. Callers with the fewest places come first, and a place that is held for too long is taken back.
 */
export class FairPlaces {
  readonly #clock: Clock
  #free: number
  /** The places in use, the oldest first. */
  readonly #taken = new Set<Place>()
  readonly #waiting = new Set<Waiting>()
  readonly #durations = new Map<PeerId, number>()
  /** The number of places taken back since a call last finished. */
  #takenBack = 0

  constructor(clock: Clock, places: number) {
    this.#clock = clock
    this.#free = places
  }

  /**
   * Runs a task as soon as its caller has a place.
   * @param task gets a signal that also fires when the caller has to give up the place
   * @throws PlaceTaken, or the signal's reason
   */
  async run<T>(peer: PeerId, signal: AbortSignal, task: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const place = await this.#enter(peer, signal)
    try {
      const result = await task(AbortSignal.any([signal, place.over.signal]))
      this.#remember(place)
      return result
    } catch (error) {
      // A task in another thread fails with an error of its own.
      signal.throwIfAborted()
      place.over.signal.throwIfAborted()
      throw error
    } finally {
      this.#taken.delete(place)
      this.#free++
      this.#admit()
    }
  }

  async #enter(peer: PeerId, signal: AbortSignal): Promise<Place> {
    signal.throwIfAborted()
    const waiting: Waiting = { peer, enter: Promise.withResolvers() }
    this.#waiting.add(waiting)
    this.#admit()
    const entered = new AbortController()
    const cancel = () => {
      if (this.#waiting.delete(waiting)) waiting.enter.reject(signal.reason)
    }
    signal.addEventListener('abort', cancel, { once: true })
    if (this.#waiting.has(waiting)) void this.#claim(peer, entered.signal)
    try {
      return await waiting.enter.promise
    } finally {
      signal.removeEventListener('abort', cancel)
      entered.abort('entered')
    }
  }

  /** Gives the free places to waiting callers, first to those with the fewest places. */
  #admit(): void {
    while (this.#free > 0 && this.#waiting.size > 0) {
      const [next] = [...this.#waiting].toSorted((a, b) => this.#placesOf(a.peer) - this.#placesOf(b.peer))
      const place = { peer: next!.peer, since: this.#clock.now(), over: new AbortController() }
      this.#waiting.delete(next!)
      this.#free--
      this.#taken.add(place)
      next!.enter.resolve(place)
    }
  }

  /** Takes back places that are held for too long, until this caller has its first. */
  async #claim(peer: PeerId, entered: AbortSignal): Promise<void> {
    for (;;) {
      // The sleep fails only when `entered` fires, which the next line checks.
      await this.#clock.sleep(LOOK_MS, entered).catch(() => {})
      if (entered.aborted || this.#placesOf(peer) > 0) return
      const oldest = [...this.#taken].find(place => !place.over.signal.aborted)
      if (!oldest || this.#clock.now() - oldest.since <= this.#patience) continue
      this.#takenBack++
      oldest.over.abort(new PlaceTaken())
    }
  }

  get #patience(): number {
    const usual = median([...this.#durations.values()])
    const ms = this.#durations.size === 0 ? PATIENCE.first : Math.max(PATIENCE.least, PATIENCE.factor * usual)
    return ms * 2 ** this.#takenBack
  }

  #remember({ peer, since }: Place): void {
    this.#takenBack = 0
    this.#durations.delete(peer)
    this.#durations.set(peer, this.#clock.now() - since)
    if (this.#durations.size > REMEMBERED) this.#durations.delete(this.#durations.keys().next().value!)
  }

  /** Counts a peer's places, without those that it has been told to give up. */
  #placesOf(peer: PeerId): number {
    return [...this.#taken].filter(place => place.peer === peer && !place.over.signal.aborted).length
  }
}
