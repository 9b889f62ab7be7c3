import * as z from 'zod'
import { type Random, random } from '../../core/math/random.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { adjacency, type Edge, firstUnreachable, fixedGraph } from './fixed-graph.ts'

const SWAPS_PER_EDGE = 10

export const randomRegular = configurable(
  settings(
    { description: 'A connected random graph in which all peers have equally many neighbours.' },
    {
      degree: count(64).min(3).default(4).register(keyDocumentation, {
        description: 'Neighbours of a peer. If this and the number of peers are both odd, one peer has one fewer.',
        unit: 'peers',
      }),
      seed: z.int().min(0).default(0).register(keyDocumentation, { description: 'Chooses the graph.' }),
    },
  ),
  ({ degree, seed }) =>
    () =>
      fixedGraph(peers => rewired(peers, regularEdges(peers, Math.min(degree, peers - 1)), random(seed).fork('graph'))),
)

/** Joins each node with the nearest ones around a ring, and for an odd degree with the opposite one. */
export function regularEdges(nodes: number, degree: number): Edge[] {
  const edges: Edge[] = []
  const half = Math.floor(nodes / 2)
  for (let node = 0; node < nodes; node++) {
    for (let distance = 1; distance <= degree / 2; distance++) edges.push([node, (node + distance) % nodes])
    if (degree % 2 === 1 && node < half) edges.push([node, node + half])
  }
  return edges
}

/**
 * Swaps the ends of random pairs of edges, which preserves every degree. From degree 3 on, the result is rarely
 * disconnected.
 */
function rewired(nodes: number, edges: Edge[], stream: Random): Edge[] {
  const neighbours = adjacency(nodes, edges)
  const move = (node: number, from: number, to: number) => neighbours[node]!.add(to).delete(from)
  do {
    for (let swap = 0; swap < SWAPS_PER_EDGE * edges.length; swap++) {
      const [i, j, end] = [stream.integer(edges.length), stream.integer(edges.length), stream.integer(2)]
      const [[a, b], c, d] = [edges[i]!, edges[j]![end]!, edges[j]![1 - end]!]
      if (a === d || c === b || neighbours[a]!.has(d) || neighbours[c]!.has(b)) continue
      move(a, b, d)
      move(b, a, c)
      move(c, d, b)
      move(d, c, a)
      edges[i] = [a, d]
      edges[j] = [c, b]
    }
  } while (firstUnreachable(neighbours) >= 0)
  return edges
}
