import { lowerMedian } from '../../core/math/median.ts'
import type { PeerId } from '../../network/transport.ts'
import type { TokenCounts } from '../../run/checkpoint/checkpoint-store.ts'

/** A peer that says that it trained on so many times as much as is usual in the swarm is not believed: it counts like any other. */
const MOST_TIMES_FASTER = 20

/** The largest number of peers that are counted. Later ones train, but do not shorten the run. */
const MAX_COUNTED = 4096

/**
 * The tokens that the other peers of a swarm have trained on: a count for each that only grows (a G-counter, Shapiro et al. 2011),
 * so that a status may come late, twice or never, and peers that left still count. What a peer claims counts as far as it is
 * plausible beside the work of the others: no single number ends a run, or changes its learning rate.
 */
export class SwarmTokens {
  readonly #self: PeerId
  readonly #counts = new Map<PeerId, number>()
  /** The counts that came from a trusted source, through `adopt`. */
  readonly #adopted = new Map<PeerId, number>()
  /** The tokens that each peer says it has trained on beyond its adopted count. */
  readonly #claims = new Map<PeerId, number>()
  /** The tokens of all other peers together. */
  total = 0

  constructor(self: PeerId) {
    this.#self = self
  }

  /**
   * Takes the counts of this peer's checkpoint, or of the peer that sends it the parameters.
   * @param usual the tokens that a peer has trained on if it made all steps of the swarm so far @default any number is
   * believed
   */
  adopt(counts: TokenCounts, usual = Infinity): void {
    for (const [peer, tokens] of Object.entries(counts)) {
      const believed = plausible(tokens, usual)
      if (this.#raise(peer, believed)) this.#adopted.set(peer, believed)
    }
  }

  /**
   * Takes a peer's claim about its own tokens, as far as it is plausible.
   * @param own the tokens that this peer has trained on in this session
   */
  receive(peer: PeerId, claimed: number, own: number): void {
    if (peer === this.#self || (!this.#claims.has(peer) && this.#claims.size >= MAX_COUNTED)) return
    const before = this.#adopted.get(peer) ?? 0
    const gained = Math.max(0, claimed - before)
    this.#claims.set(peer, gained)
    // Peers that left before their first step, and those without text of their own, claim 0: they must not make all others implausible.
    const usual = gained <= MOST_TIMES_FASTER * own ? own : Math.max(own, lowerMedian([own, ...this.#claims.values()]))
    this.#raise(peer, before + plausible(gained, usual))
  }

  /** Returns the `most` largest counts. */
  counts(most = MAX_COUNTED): TokenCounts {
    return Object.fromEntries([...this.#counts].sort(([, a], [, b]) => b - a).slice(0, most))
  }

  #raise(peer: PeerId, tokens: number): boolean {
    const known = this.#counts.get(peer)
    if (peer === this.#self || tokens <= (known ?? 0)) return false
    if (known === undefined && this.#counts.size >= MAX_COUNTED) return false
    this.total += tokens - (known ?? 0)
    this.#counts.set(peer, tokens)
    return true
  }
}

function plausible(claimed: number, usual: number): number {
  return claimed <= MOST_TIMES_FASTER * usual ? claimed : usual
}
