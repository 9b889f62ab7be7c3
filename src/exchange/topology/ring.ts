import { configurable } from '../../core/settings/configurable.ts'
import { settings } from '../../core/settings/setting.ts'
import { metropolisHastings, type Sharing } from './mixing.ts'
import type { TopologyParts } from './topology.ts'

export const ring = configurable(
  settings(
    {
      description: 'The previous and the next peer, ordered by id.',
      source: 'Lian et al. 2017, arXiv:1705.09056',
    },
    {},
  ),
  () => (): TopologyParts => ({ mixing: ({ length }) => bothNeighbours(length) }),
)

/**
 * Each rank mixes with the ranks before and behind, all three by 1/3. Spectral gap (2/3)(1 - cos 2 pi/n), about 13.2/n^2: the
 * consensus distance contracts by (1 - gap)^2 a round, so large rings hardly mix (D-PSGD, Lian et al. 2017, arXiv:1705.09056).
 */
function bothNeighbours(n: number): Sharing {
  const around = (rank: number) => [...new Set([(rank + n - 1) % n, (rank + 1) % n])].filter(other => other !== rank)
  return metropolisHastings(Array.from({ length: n }, (_, rank) => around(rank)))
}
