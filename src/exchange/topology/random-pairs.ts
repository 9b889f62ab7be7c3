import { configurable } from '../../core/settings/configurable.ts'
import { settings } from '../../core/settings/setting.ts'
import { randomGroups } from './groups.ts'
import type { TopologyContext, TopologyParts } from './topology.ts'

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
