import type { PeerId } from '../../network/transport.ts'

interface Wait {
  /** Messages under way to and from the peer. */
  pending: number
  ms: number
}

/**
 * Tracks the peers that this one waits for in an attempt at an averaging round, and how long it has waited for each in
 * all, since a peer may also be slow message by message. Time passes only by `pass`, so that a process that was frozen
 * or had no processor does not blame others for it.
 */
export class Waits {
  readonly #waits = new Map<PeerId, Wait>()
  #done = 0

  /**
   * @param before the waits of the previous attempt, which carry over: a peer that makes all others begin again is no
   * faster for it
   */
  constructor(before?: Waits) {
    if (before) for (const [peer, { ms }] of before.#waits) this.#waits.set(peer, { pending: 0, ms })
  }

  /** The number of messages that were sent and received. */
  get done(): number {
    return this.#done
  }

  async for<T>(peer: PeerId, message: Promise<T>): Promise<T> {
    const wait = this.#waits.get(peer) ?? { pending: 0, ms: 0 }
    this.#waits.set(peer, wait)
    wait.pending += 1
    try {
      const result = await message
      this.#done += 1
      return result
    } finally {
      wait.pending -= 1
    }
  }

  pass(ms: number): void {
    for (const wait of this.#waits.values()) if (wait.pending > 0) wait.ms += ms
  }

  isPending(peer: PeerId): boolean {
    return (this.#waits.get(peer)?.pending ?? 0) > 0
  }

  /** The peer that has taken the longest, among those for which this one waits now. */
  longest(): { peer: PeerId; ms: number } | undefined {
    const waits = [...this.#waits].flatMap(([peer, { pending, ms }]) => (pending > 0 ? { peer, ms } : []))
    return waits.sort((a, b) => b.ms - a.ms)[0]
  }
}
