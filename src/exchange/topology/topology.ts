import { columnOf, type Mixing, rowOf } from './mixing.ts'

/** What a run adds to a topology's settings. */
export interface TopologyContext {
  /** The seed of the random choices, which is the same for all peers. */
  seed: string | number
  /** A member's region. Those that do not say are all in one. */
  regionOf(member: string): string | undefined
}

export interface Neighbour {
  readonly peer: string
  readonly weight: number
}

/** What makes one topology differ from another. */
export interface TopologyParts {
  /**
   * Whether what is sent one way is not answered the same way. Such a graph needs push-sum, whose weights compensate
   * for it. @default false
   */
  directed?: boolean
  /** Computes the mixing of one averaging round. @param members the members, sorted */
  mixing(members: readonly string[], round: number): Mixing
  /**
   * Lists the ranks that a peer may pick as its partner; by default, its sources in this round.
   * @param members the members, sorted
   */
  candidates?(members: readonly string[], rank: number, round: number): number[]
}

/**
 * The cached answer to the last question. An averaging round is asked about several times, in a simulation by every
 * peer.
 */
interface Asked {
  members: readonly string[]
  round: number
  sorted: readonly string[]
  ranks: ReadonlyMap<string, number>
  mixing: Mixing
}

/**
 * Says which peers mix in each averaging round, and by how much. Everything follows from the members, the seed and the
 * round, so peers that know the same members agree without a message; where their membership views differ, so may their
 * answers, and an exchange that only one side expects fails. Members may come in any order, and `me` must be one of
 * them; an array that was once handed in must not change any more.
 */
export class Topology {
  readonly directed: boolean
  readonly #parts: TopologyParts
  #asked: Asked | undefined

  constructor(parts: TopologyParts) {
    this.directed = parts.directed ?? false
    this.#parts = parts
  }

  /**
   * The mixing of a whole averaging round, by ranks in the sorted membership.
   * @throws MurmurError `TOPOLOGY_IMPOSSIBLE` for a number of peers that it cannot have
   */
  mixing(members: readonly string[], round: number): Mixing {
    return this.#ask(members, round).mixing
  }

  /** The peers whose values `me` mixes in, and their weights: a row of W. Its own weight is what is left of 1. */
  sources(members: readonly string[], me: string, round: number): Neighbour[] {
    const { sorted, ranks, mixing } = this.#ask(members, round)
    return rowOf(mixing, rankOf(ranks, me)).map(({ from, weight }) => ({ peer: sorted[from]!, weight }))
  }

  /** The peers that mix in the values of `me`, and by which weight: a column of W. The same as `sources` unless directed. */
  targets(members: readonly string[], me: string, round: number): Neighbour[] {
    const { sorted, ranks, mixing } = this.#ask(members, round)
    return columnOf(mixing, rankOf(ranks, me)).map(({ to, weight }) => ({ peer: sorted[to]!, weight }))
  }

  /** The peers of which `me` may pick one without agreeing on a round: asynchronous gossip. */
  candidates(members: readonly string[], me: string, round: number): string[] {
    const { candidates } = this.#parts
    if (!candidates) return this.sources(members, me, round).map(({ peer }) => peer)
    const { sorted, ranks } = this.#ask(members, round)
    return candidates(sorted, rankOf(ranks, me), round).map(rank => sorted[rank]!)
  }

  #ask(members: readonly string[], round: number): Asked {
    const last = this.#asked
    if (last?.members === members && last.round === round) return last
    const sorted = last?.members === members ? last.sorted : [...members].sort()
    const ranks = last?.members === members ? last.ranks : new Map(sorted.map((member, rank) => [member, rank]))
    this.#asked = { members, round, sorted, ranks, mixing: this.#parts.mixing(sorted, round) }
    return this.#asked
  }
}

/** @throws RangeError */
function rankOf(ranks: ReadonlyMap<string, number>, me: string): number {
  const rank = ranks.get(me)
  if (rank === undefined) throw new RangeError(`Expected ${me} to be among the members`)
  return rank
}
