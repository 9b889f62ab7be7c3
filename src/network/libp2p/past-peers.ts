import type { PeerId } from '../transport.ts'

/**
 * Bounds the number of remembered peers whose connections have ended. libp2p remembers each for ever, and identities
 * are free.
 */
export class PastPeers {
  readonly #most: number
  readonly #isMember: (peer: PeerId) => boolean
  /** The peers that have left, the latest last. */
  readonly #peers = new Set<PeerId>()

  constructor(most: number, isMember: (peer: PeerId) => boolean) {
    this.#most = most
    this.#isMember = isMember
  }

  /**
   * Records that a peer's last connection has ended.
   * @returns a peer to forget, if there are too many: a stranger before a member, and who left long ago before others
   */
  left(peer: PeerId): PeerId | undefined {
    this.returned(peer)
    this.#peers.add(peer)
    if (this.#peers.size <= this.#most) return undefined
    const [oldest] = this.#peers
    const forgotten = this.#peers.values().find(each => !this.#isMember(each)) ?? oldest!
    this.returned(forgotten)
    return forgotten
  }

  returned(peer: PeerId): void {
    this.#peers.delete(peer)
  }
}
