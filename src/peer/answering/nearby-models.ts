import { discard } from '../../core/debug-log.ts'
import type { Telemetry } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { askForOffer, type Offer } from './offer.ts'

/** A model that a connected peer offers, and what this peer measured of it. */
export interface NearbyModel {
  readonly peer: PeerId
  readonly offer: Offer
  /** The round-trip time to the peer, in milliseconds. */
  readonly roundTripMs: number
  /** The transport that reaches the model, and the telemetry for its answers. This peer may be in several meshes. */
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

/** The milliseconds between two queries of a peer that offers a model. */
const EVERY_MS = 5000

/** The growing pause between two queries of a peer that offers none. It may have just started, and offer one soon. */
const PAUSE_MS = { first: 250, longest: 60_000 }

/** The most peers that are asked. */
const MOST_PEERS = 64

/** Asks the connected peers regularly which models they offer for inference. */
export class NearbyModels {
  readonly #c: NearbyModelsComponents
  readonly #models = new Map<PeerId, NearbyModel>()
  readonly #asked = new Map<PeerId, AbortController>()
  readonly #stopped = new AbortController()
  #started = false

  constructor(components: NearbyModelsComponents) {
    this.#c = components
  }

  /** Begins to ask. A second call does nothing. */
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

  /** Follows every connected peer for which there is room, so that one that was left out takes a freed place. */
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
      const found = await askForOffer(this.#c, peer, signal).catch(() => undefined) // Most peers offer no model.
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
