import { remember } from '../../core/math/remember.ts'

/** The weight of the newest answer in the moving average. */
const NEWEST = 0.3

/** The most peers that are remembered. */
const MOST_PEERS = 1024

/** A moving average, for each peer, of the milliseconds from one token of its answers to the next. */
export class TokenLatency {
  readonly #ms = new Map<string, number>()

  /** Returns a peer's milliseconds a token; undefined before its first answer of more than one token. */
  of(peer: string): number | undefined {
    return this.#ms.get(peer)
  }

  /** Records that this many tokens followed an answer's first one within `ms`. */
  measured(peer: string, tokens: number, ms: number): void {
    if (tokens === 0) return
    const before = this.#ms.get(peer) ?? ms / tokens
    remember(this.#ms, peer, before + NEWEST * (ms / tokens - before), MOST_PEERS)
  }
}
