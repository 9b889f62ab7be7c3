import type { Timer } from '../../core/time/clock.ts'
import type { PeerId } from '../transport.ts'
import type { Links } from './links.ts'

/** How the links of a peer are worse than usual. */
export interface LinkTrouble {
  /** The additional latency, in milliseconds one way. */
  latency: number
  /** Bytes a millisecond that a flow never exceeds. */
  limit: number
}

/** Links that can be slow, or carry nothing, for a while. */
export class DisturbedLinks implements Links {
  readonly jitter: number
  readonly loss: number
  readonly #time: Pick<Timer, 'now'>
  readonly #links: Links
  /** The time until which nothing arrives, for a direction between two peers or for all links of a peer. */
  readonly #held = new Map<string, number>()
  readonly #slow = new Map<PeerId, { until: number; trouble: LinkTrouble }>()

  constructor(time: Pick<Timer, 'now'>, links: Links) {
    this.#time = time
    this.#links = links
    this.jitter = links.jitter
    this.loss = links.loss
  }

  /** Delays what one peer sends to another in the next `ms` until they are over, as TCP's retransmissions would. */
  hold(from: PeerId, to: PeerId, ms: number): void {
    this.#held.set(direction(from, to), this.#time.now() + ms)
  }

  /** Delays in the same way all that a peer sends and receives. */
  pause(peer: PeerId, ms: number): void {
    this.#held.set(peer, this.#time.now() + ms)
  }

  slow(peer: PeerId, trouble: LinkTrouble, ms: number): void {
    this.#slow.set(peer, { until: this.#time.now() + ms, trouble })
  }

  /** Milliseconds until a peer goes on. */
  pausedFor(peer: PeerId): number {
    return this.#left(peer)
  }

  bandwidth(peer: PeerId): ReturnType<Links['bandwidth']> {
    return this.#links.bandwidth(peer)
  }

  region(peer: PeerId): number {
    return this.#links.region(peer)
  }

  limit(from: PeerId, to: PeerId): number {
    const limits = this.#troubles(from, to).map(({ limit }) => limit)
    return Math.min(this.#links.limit(from, to), ...limits)
  }

  latency(from: PeerId, to: PeerId): number {
    if (this.#held.size === 0 && this.#slow.size === 0) return this.#links.latency(from, to) // asked for every message
    const held = Math.max(this.#left(from), this.#left(to), this.#left(direction(from, to)))
    return this.#troubles(from, to).reduce((sum, { latency }) => sum + latency, this.#links.latency(from, to) + held)
  }

  #left(held: string): number {
    const left = (this.#held.get(held) ?? 0) - this.#time.now()
    if (left > 0) return left
    this.#held.delete(held)
    return 0
  }

  #troubles(from: PeerId, to: PeerId): LinkTrouble[] {
    if (this.#slow.size === 0) return []
    for (const peer of [from, to]) if ((this.#slow.get(peer)?.until ?? 0) <= this.#time.now()) this.#slow.delete(peer)
    return [this.#slow.get(from), this.#slow.get(to)].flatMap(slow => slow?.trouble ?? [])
  }
}

const direction = (from: PeerId, to: PeerId) => `${from} ${to}`
