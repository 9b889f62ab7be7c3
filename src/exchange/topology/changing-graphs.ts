import { random } from '../../core/math/random.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { adjacency } from './fixed-graph.ts'
import { randomGroups } from './groups.ts'
import { circulant, metropolisHastings } from './mixing.ts'
import { regularEdges } from './random-regular.ts'
import type { TopologyContext, TopologyParts } from './topology.ts'

const SGP = 'Assran et al. 2019, arXiv:1811.10792'

/** Powers of two below n: there are ceil(log2 n). */
function distances(n: number): number[] {
  const powers: number[] = []
  for (let distance = 1; distance < n; distance *= 2) powers.push(distance)
  return powers
}

/**
 * One-peer exponential graph, directed: rank i sends half of what it has to i + 2^t mod n, t = round mod ceil(log2 n).
 * Exact after log2 n rounds if n is a power of two, and only then (Assran et al. 2019, arXiv:1811.10792; Ying et al. 2021,
 * arXiv:2110.13363).
 */
export const onePeerExponential = configurable(
  settings({ description: 'The peer 1, 2, 4, ... ranks further on, in turns.', source: SGP }, {}),
  () => (): TopologyParts => ({
    directed: true,
    mixing({ length }, round) {
      const all = distances(length)
      return circulant(length, all.length > 0 ? [all[round % all.length]!] : [])
    },
  }),
)

/**
 * Static exponential graph, directed: rank i sends to every i + 2^t mod n. Spectral gap 2/(1 + ceil(log2 n)) for even n
 * (Ying et al. 2021, arXiv:2110.13363, theorem 1).
 */
export const staticExponential = configurable(
  settings({ description: 'A random one of the peers 1, 2, 4, ... ranks further on.', source: SGP }, {}),
  () => (): TopologyParts => ({
    directed: true,
    mixing: ({ length }) => circulant(length, distances(length)),
  }),
)

/**
 * A random perfect matching that needs no coordination: all peers that know the same members, seed and round find the same
 * pairs. With an odd number one idles. Contracts the consensus distance by (n-2)/(2(n-1)) a round for even n, by 1/2 for odd n.
 */
export const matching = configurable(
  settings({ description: 'Random pairs, redrawn in each round.' }, {}),
  () =>
    ({ seed }: TopologyContext): TopologyParts => ({
      mixing: ({ length }, round) => randomGroups(length, 2, seed, round),
    }),
)

/** Random pairs for peers that agree on no averaging round: each picks any other. */
export const randomPairs = configurable(
  settings({ description: 'Any other peer, at random.', source: 'Lian et al. 2018, arXiv:1710.06952' }, {}),
  () =>
    (context: TopologyContext): TopologyParts => ({
      ...matching()(context),
      candidates: ({ length }, rank) => Array.from({ length }, (_, other) => other).filter(other => other !== rank),
    }),
)

/**
 * A regular graph whose nodes are shuffled for each draw, as in the oracle variant of Epidemic Learning. In expectation, one
 * averaging round contracts the consensus distance by (n/(d + 1) - 1)/(n - 1), whichever graph of degree d is shuffled.
 */
export const randomNeighbours = configurable(
  settings(
    {
      description: 'Equally many random neighbours for each peer, which are drawn anew.',
      source: 'de Vos et al. 2023, arXiv:2310.01972',
    },
    {
      degree: count(32).default(2).register(keyDocumentation, {
        description: 'Neighbours of a peer. If this and the number of peers are both odd, one peer has one fewer.',
        unit: 'peers',
      }),
      every: count(1_000_000_000).default(1).register(keyDocumentation, {
        description: 'How often the whole model is exchanged before the next draw.',
        unit: 'exchanges',
      }),
    },
  ),
  ({ degree, every }) =>
    ({ seed }: TopologyContext): TopologyParts => ({
      mixing({ length }, round) {
        const ranks = Array.from({ length }, (_, rank) => rank)
        const drawn = random(seed)
          .fork(Math.floor(round / every))
          .shuffle(ranks)
        const edges = regularEdges(length, Math.min(degree, length - 1)).map(
          ([a, b]) => [drawn[a]!, drawn[b]!] as const,
        )
        return metropolisHastings(adjacency(length, edges).map(others => [...others]))
      },
    }),
)
