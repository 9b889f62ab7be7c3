import { random } from '../../core/math/random.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { adjacency } from './fixed-graph.ts'
import { metropolisHastings } from './mixing.ts'
import { regularEdges } from './random-regular.ts'
import type { TopologyContext, TopologyParts } from './topology.ts'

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
