import { keyDocumentation, settings } from '../../core/settings/setting.ts'
import { groupAggregation, groupRule } from '../aggregation/group-aggregation.ts'
import { every } from '../averaging/due-shards.ts'
import { barrierTimeout, synchronousAverager } from '../averaging/synchronous.ts'
import { codec } from '../compression/codecs.ts'
import { wireFormat } from '../compression/wire-format.ts'
import { combineNeighbours, mixWithNeighbours } from '../rounds/neighbour-mixing.ts'
import { createTopology, graphOr } from '../topology/topologies.ts'
import { algorithm } from './algorithm.ts'

const options = settings(
  {
    description: 'Synchronous with the neighbours in a graph; `hypercube` needs a power of two.',
    source: 'Lian et al. 2017, arXiv:1705.09056',
  },
  {
    every: every(1, 'Interval between two averaging rounds.'),
    codec: codec('float32'),
    // Only graphs whose weights are doubly stochastic in every averaging round are offered.
    topology: graphOr([
      'ring',
      'star',
      'complete',
      'static-exponential',
      'one-peer-exponential',
      'hypercube',
      'matching',
      'torus',
      'random-regular',
      'random-neighbours',
    ])
      .default('ring')
      .register(keyDocumentation, {
        description: 'Graph. A mapping, as under `pairwise`, sets up `random-regular`, `random-neighbours` or `edges`.',
        source: 'Ying et al. 2021, arXiv:2110.13363',
      }),
    aggregation: groupAggregation(),
    timeout: barrierTimeout(),
  },
)

/**
 * D-PSGD (Lian et al. 2017, arXiv:1705.09056): each peer mixes with its neighbours in a graph, x_i <- sum_j W_ij x_j, and waits
 * for them alone. The paper adds the gradient, taken before the mixing, after it; here local steps come first and are mixed
 * too (adapt, then combine), so that several fit in between. Sends P values to each neighbour.
 */
export const dPsgd = algorithm(options, ({ every, codec, topology, timeout, aggregation }) => {
  const format = wireFormat(codec)
  const rule = groupRule(aggregation)
  return components =>
    synchronousAverager(components, { every, timeout }, allocate => {
      const graph = createTopology(topology, { seed: components.run })
      if (rule) return { mix: combineNeighbours(allocate, graph, format, rule) }
      const scratch = { own: allocate(), received: allocate() }
      return { mix: (group, values) => mixWithNeighbours(group, graph, values, scratch, format) }
    })
})
