import { MurmurError } from '../../core/errors.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { settings } from '../../core/settings/setting.ts'
import type { Grouping } from './mixing.ts'
import type { TopologyParts } from './topology.ts'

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
