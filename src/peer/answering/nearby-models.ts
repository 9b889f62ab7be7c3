import type { Clock } from '../../core/clock.ts'
import { discard } from '../../core/debug-log.ts'
import type { Telemetry } from '../../core/telemetry.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { askForOffer, type Offer } from './offer.ts'

/** A model that a connected peer offers, and what this peer measured of it. */
export interface NearbyModel {
  readonly peer: PeerId
  readonly offer: Offer
  /** Milliseconds of the way there and back. */
  readonly roundTripMs: number
  /** How this peer reaches it, and where that is recorded: it may be in several meshes. */
  readonly asker: Asker
}

interface Asker {
  transport: Transport
  telemetry: Telemetry
}

export interface NearbyModelsComponents extends Asker {
  clock: Clock
  /** Called with each model when it is first heard of. */
  onFound?(model: NearbyModel): void
}

/** Milliseconds between two questions to a peer that offers a model. */
const EVERY_MS = 5000

/** The same for one that offers none: it may have just started, and begins to do so. */
const PAUSE_MS = { first: 250, longest: 60_000 }

/** Peers that are asked, at most. */
const MOST_PEERS = 64

/** Asks the connected peers regularly which models they offer. */
export class NearbyModels {
  readonly #c: NearbyModelsComponents
  readonly #models = new Map<PeerId, NearbyModel>()
  readonly #asked = new Map<PeerId, AbortController>()
  readonly #stopped = new AbortController()
  #started = false

  constructor(components: NearbyModelsComponents) {
    this.#c = components
  }

  /** Idempotent. */
  start(): void {
    if (this.#started) return
    this.#started = true
    const { transport } = this.#c
    const stop = transport.watch(({ peer, connected }) => {
      if (!connected) this.#forget(peer)
      this.#followAll()
    })
    this.#stopped.signal.addEventListener('abort', stop)
    this.#followAll()
  }

  stop(): void {
    this.#stopped.abort()
    for (const peer of [...this.#asked.keys()]) this.#forget(peer)
  }

  all(): readonly NearbyModel[] {
    return [...this.#models.values()]
  }

  /** Those for whom there was no room get that of a peer that has left. */
  #followAll(): void {
    for (const peer of this.#c.transport.connected()) this.#follow(peer)
  }

  #follow(peer: PeerId): void {
    if (this.#asked.has(peer) || this.#asked.size >= MOST_PEERS || this.#stopped.signal.aborted) return
    const left = new AbortController()
    this.#asked.set(peer, left)
    this.#askRegularly(peer, left.signal).catch(discard('asking for offers')) // it has left
  }

  #forget(peer: PeerId): void {
    this.#asked.get(peer)?.abort(LEFT)
    this.#asked.delete(peer)
    this.#models.delete(peer)
  }

  async #askRegularly(peer: PeerId, signal: AbortSignal): Promise<void> {
    const { clock, transport, telemetry } = this.#c
    for (let pause = PAUSE_MS.first; ; ) {
      const found = await askForOffer(this.#c, peer, signal).catch(() => undefined)
      signal.throwIfAborted()
      if (found) this.#learn({ peer, ...found, asker: { transport, telemetry } })
      else this.#models.delete(peer)
      pause = found ? PAUSE_MS.first : Math.min(2 * pause, PAUSE_MS.longest)
      await clock.sleep(found ? EVERY_MS : pause, signal)
    }
  }

  #learn(model: NearbyModel): void {
    const isNew = this.#models.get(model.peer)?.offer.model !== model.offer.model
    this.#models.set(model.peer, model)
    if (isNew) this.#c.onFound?.(model)
  }
}

const LEFT = 'left'
