import { configurable } from '../../core/settings/configurable.ts'
import { settings } from '../../core/settings/setting.ts'
import { metropolisHastings } from './mixing.ts'
import type { TopologyParts } from './topology.ts'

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
