import { remember } from '../../core/remember.ts'

/** Weight of the newest answer. */
const NEWEST = 0.3

/** Peers remembered, at most. */
const MOST_PEERS = 1024

/** Milliseconds from one token of an answer to the next, by peer. */
export class TokenLatency {
  readonly #ms = new Map<string, number>()

  /** Undefined before the first answer of more than a token. */
  of(peer: string): number | undefined {
    return this.#ms.get(peer)
  }

  /** Tokens came, after the first one, in so many milliseconds. */
  measured(peer: string, tokens: number, ms: number): void {
    if (tokens === 0) return
    const before = this.#ms.get(peer) ?? ms / tokens
    remember(this.#ms, peer, before + NEWEST * (ms / tokens - before), MOST_PEERS)
  }
}
