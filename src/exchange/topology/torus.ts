import { configurable } from '../../core/settings/configurable.ts'
import { settings } from '../../core/settings/setting.ts'
import { type Edge, fixedGraph } from './fixed-graph.ts'

export const torus = configurable(
  settings(
    {
      description:
        'The four neighbours in the squarest full grid that wraps around; a ring for a prime number of peers.',
    },
    {},
  ),
  () => () => fixedGraph(torusEdges),
)

function torusEdges(peers: number): Edge[] {
  let rows = Math.max(1, Math.floor(Math.sqrt(peers)))
  while (peers % rows !== 0) rows--
  const columns = peers / rows
  return Array.from({ length: peers }, (_, node): Edge[] => [
    [node, node - (node % columns) + ((node + 1) % columns)],
    [node, (node + columns) % peers],
  ]).flat()
}
