import { random } from '../math/random.ts'
import { remember } from '../math/remember.ts'

/** A peer with at most this many others talks to them all. */
export const SMALL_SWARM = 16

const MOST_REMEMBERED = 65_536
const hashes = new Map<string, number>()

function hashOf(peer: string): number {
  if (!hashes.has(peer)) remember(hashes, peer, random(peer).integer(2 ** 32) | 0, MOST_REMEMBERED)
  return hashes.get(peer)!
}

/**
 * Scores a pair of peers by their hashes. The score is symmetric, and unrelated for any two pairs. The factors are
 * those of MurmurHash3.
 */
function scoreOf(a: number, b: number): number {
  const mixed = Math.imul((a + b) ^ ((a + b) >>> 16), 0x85ebca6b)
  return Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35)
}

/**
 * The log2(n) + 1 peers with which one works in a swarm of n. All but one have the lowest score with it (rendezvous hashing). That
 * gives a random graph, which mixes fast, whose edges are mostly mutual, and which hardly changes when a peer comes or goes. The last
 * is the next peer by id, so every peer is somebody's neighbour, and the graph is connected.
 * @param most up to this number of others, all are neighbours
 */
export function neighboursOf(self: string, others: readonly string[], most = SMALL_SWARM): readonly string[] {
  if (others.length <= most) return others
  const own = hashOf(self)
  const scores = new Int32Array(others.length).map((_, i) => scoreOf(own, hashOf(others[i]!)))
  const limit = scores.toSorted()[Math.ceil(Math.log2(others.length + 1)) - 1]!
  const comesFirst = (a: string, b: string): boolean => (a > self === b > self ? a < b : a > self)
  const next = others.reduce((first, peer) => (comesFirst(peer, first) ? peer : first))
  return others.filter((peer, i) => scores[i]! <= limit || peer === next)
}
