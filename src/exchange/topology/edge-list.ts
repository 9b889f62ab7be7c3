import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { keyDocumentation, settings } from '../../core/settings/setting.ts'
import { adjacency, type Edge, firstUnreachable, fixedGraph } from './fixed-graph.ts'

const MOST_NODES = 4096

const options = settings(
  { description: 'Your own connected, undirected graph. Nothing is averaged while the number of peers is another.' },
  {
    edges: z
      .array(
        z
          .array(
            z
              .int()
              .min(0)
              .max(MOST_NODES - 1),
          )
          .length(2),
      )
      .min(1)
      .max(MOST_NODES)
      .register(keyDocumentation, {
        description:
          'Pairs of peers, such as `[[0, 1], [1, 2]]`. Peers are numbered from 0, in the order of their ids.',
      }),
  },
).superRefine(({ edges }, context) => {
  if (context.issues.length > 0) return
  const lone = firstUnreachable(adjacency(nodesIn(edges), pairsIn(edges)))
  if (lone < 0) return
  const message = 'a connected graph of peers that are numbered from 0'
  const unused = [0, lone].find(peer => !edges.flat().includes(peer))
  const found = unused === undefined ? `no path from peer 0 to peer ${lone}` : `no edge for peer ${unused}`
  context.addIssue({ code: 'custom', path: ['edges'], message, params: { value: edges, found } })
})

export const edgeList = configurable(
  options,
  ({ edges }) =>
    () =>
      fixedGraph(peers => {
        if (peers === nodesIn(edges)) return pairsIn(edges)
        const message = `The edge list connects ${nodesIn(edges)} peers, but there are ${peers}`
        throw new MurmurError({ code: 'TOPOLOGY_IMPOSSIBLE', message, details: { peers } })
      }),
)

export const nodesIn = (edges: readonly number[][]): number => 1 + Math.max(...edges.flat())
const pairsIn = (edges: readonly number[][]): Edge[] => edges.map(([a, b]) => [a!, b!])
