import { configurable } from '../../core/settings/configurable.ts'
import { settings } from '../../core/settings/setting.ts'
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
