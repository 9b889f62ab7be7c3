import { MurmurError } from '../../core/errors.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { settings } from '../../core/settings/setting.ts'
import { type Edge, fixedGraph, fixedSharing } from './fixed-graph.ts'
import { type Grouping, metropolisHastings, type Sharing } from './mixing.ts'
import type { TopologyParts } from './topology.ts'

/**
 * All peers average together, as all-reduce computes it: exact after one averaging round, if not a single peer fails.
 */
export const complete = configurable(
  settings({ description: 'Every peer is a neighbour of every other.' }, {}),
  () => (): TopologyParts => ({
    mixing: ({ length }) => ({
      groups: length > 1 ? [Array.from({ length }, (_, rank) => rank)] : [],
      indivisible: true,
    }),
  }),
)

export const ring = configurable(
  settings(
    {
      description: 'The previous and the next peer, ordered by id.',
      source: 'Lian et al. 2017, arXiv:1705.09056',
    },
    {},
  ),
  () => () => fixedSharing(bothNeighbours),
)

/**
 * Each rank mixes with the ranks before and behind, all three by 1/3. Spectral gap (2/3)(1 - cos 2 pi/n), about 13.2/n^2: the
 * consensus distance contracts by (1 - gap)^2 a round, so large rings hardly mix (D-PSGD, Lian et al. 2017, arXiv:1705.09056).
 */
function bothNeighbours(n: number): Sharing {
  const around = (rank: number) => [...new Set([(rank + n - 1) % n, (rank + 1) % n])].filter(other => other !== rank)
  return metropolisHastings(Array.from({ length: n }, (_, rank) => around(rank)))
}

/**
 * All peers mix with the lowest rank alone, by Metropolis-Hastings weights of 1/n. Spectral gap 1/n. The lowest rank
 * carries all traffic, and no two others mix without it: the shape of a parameter server.
 */
export const star = configurable(
  settings({ description: 'The peer with the lowest id is the hub, and all others exchange with it.' }, {}),
  () => (): TopologyParts => ({
    mixing({ length }) {
      const others = Array.from({ length: Math.max(0, length - 1) }, (_, i) => i + 1)
      return metropolisHastings(Array.from({ length }, (_, rank) => (rank === 0 ? others : [0])))
    },
  }),
)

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

export const hypercube = configurable(
  settings({ description: 'Ids whose ranks differ in one bit; needs a power of two of peers.' }, {}),
  () => (): TopologyParts => ({ mixing: ({ length }, round) => pairsAlongDimension(length, round) }),
)

/**
 * Forms pairs along one dimension of a hypercube: ranks i and i xor 2^t, t = round mod log2 n. Exact after log2 n
 * rounds.
 * @throws MurmurError `TOPOLOGY_IMPOSSIBLE` unless n is a power of two
 */
function pairsAlongDimension(n: number, round: number): Grouping {
  const dimensions = Math.log2(n)
  if (!Number.isInteger(dimensions)) {
    throw new MurmurError({
      code: 'TOPOLOGY_IMPOSSIBLE',
      message: `hypercube needs a number of peers that is a power of two, got ${n}`,
      details: { topology: 'hypercube', peers: n },
    })
  }
  if (dimensions === 0) return { groups: [] }
  const distance = 2 ** (round % dimensions)
  const lower = Array.from({ length: n }, (_, rank) => rank).filter(rank => (rank & distance) === 0)
  return { groups: lower.map(rank => [rank, rank + distance]) }
}
