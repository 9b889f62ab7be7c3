import { metropolisHastings, type Sharing } from './mixing.ts'
import type { TopologyParts } from './topology.ts'

export type Edge = readonly [number, number]

/** An undirected graph that depends only on the number of peers, with Metropolis-Hastings weights. */
export function fixedGraph(edgesOf: (peers: number) => readonly Edge[]): TopologyParts {
  return fixedSharing(peers => metropolisHastings(adjacency(peers, edgesOf(peers)).map(others => [...others])))
}

/** Weights that depend only on the number of peers, and are computed again only when that changes. */
export function fixedSharing(sharingOf: (peers: number) => Sharing): TopologyParts {
  let last: Sharing | undefined
  return {
    mixing({ length }) {
      if (last?.shares.length !== length) last = sharingOf(length)
      return last
    },
  }
}

/** The neighbours of each node. Loops and repeated edges do not count. */
export function adjacency(nodes: number, edges: readonly Edge[]): Set<number>[] {
  const neighbours = Array.from({ length: nodes }, () => new Set<number>())
  for (const [a, b] of edges) {
    if (a === b) continue
    neighbours[a]!.add(b)
    neighbours[b]!.add(a)
  }
  return neighbours
}

/** The first node without a path to node 0; -1 in a connected graph. */
export function firstUnreachable(neighbours: readonly ReadonlySet<number>[]): number {
  const reached = new Set([0])
  for (const node of reached) for (const other of neighbours[node] ?? []) reached.add(other)
  return neighbours.findIndex((_, node) => !reached.has(node))
}
