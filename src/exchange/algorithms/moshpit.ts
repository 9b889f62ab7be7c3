import * as z from 'zod'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { addDifference } from '../aggregation/aggregation-rule.ts'
import { groupAggregation, groupRule } from '../aggregation/group-aggregation.ts'
import { every } from '../averaging/due-shards.ts'
import { barrierTimeout, synchronousAverager } from '../averaging/synchronous.ts'
import { codec } from '../compression/codecs.ts'
import { decodeAsReceived, wireFormat } from '../compression/wire-format.ts'
import { groupMean } from '../rounds/group-mean.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import { gridGroups } from '../topology/grid.ts'
import { randomGroups } from '../topology/groups.ts'
import { type Grouping, groupOf } from '../topology/mixing.ts'
import { algorithm, noMasks } from './algorithm.ts'

const MOSHPIT = 'Ryabinin et al. 2021, arXiv:2103.03239'

const options = settings(
  {
    description: 'Synchronous in small groups, which change each time and set their parameters to their mean.',
    source: MOSHPIT,
  },
  {
    every: every(20, 'Interval between two averaging rounds.'),
    codec: codec('float32'),
    groupSize: count(1_000_000).min(2).default(4).register(keyDocumentation, {
      description: 'Maximum group size.',
      unit: 'peers',
    }),
    /**
     * A full grid gives the exact mean after as many averaging rounds as it has axes, but is slower than random groups
     * where peers come and go.
     */
    grid: z.boolean().default(false).register(keyDocumentation, {
      description: 'Groups along the axes of a grid in turn instead of random ones. A new run gets `true`.',
      source: MOSHPIT,
    }),
    aggregation: groupAggregation(),
    secure: noMasks(),
    timeout: barrierTimeout(),
  },
)

/**
 * Moshpit SGD (Ryabinin et al. 2021, arXiv:2103.03239): every H steps the peers form small groups, other ones in every
 * round, and each group sets its parameters to its mean by ring all-reduce, x_i <- x_i + mean(Q(x)) - Q(x_i), which is
 * exact unless the codec Q is lossy, and leaves equal parameters unchanged. Waits for the own group alone, and sends 2
 * P (g-1)/g values.
 */
export const moshpit = algorithm(options, ({ every, codec, timeout, groupSize, grid, aggregation }) => {
  const format = wireFormat(codec)
  return components => {
    const groupsOf = (n: number, round: number): Grouping =>
      grid ? gridGroups(n, axes(n, groupSize), round) : randomGroups(n, groupSize, components.run, round)
    return synchronousAverager(components, { every, timeout }, allocate => {
      const average = groupMean(allocate, codec, groupRule(aggregation))
      const own = allocate()
      const mean = allocate()
      return {
        async mix(everyone, values) {
          decodeAsReceived(format, values, own)
          mean.set(own)
          await average.mean(ownGroup(everyone, groupsOf), mean)
          addDifference(values, mean, own, 1)
        },
        commit: average.commit,
      }
    })
  }
})

/** The least number of axes of length `groupSize` whose grid holds n peers. */
function axes(n: number, groupSize: number): number {
  let count = 1
  while (groupSize ** count < n) count += 1
  return count
}

/** Selects this peer's group from all peers at the barrier. The peer is alone if it idles in this averaging round. */
function ownGroup(everyone: PeerGroup, groupsOf: (n: number, round: number) => Grouping): PeerGroup {
  const { members, self, round } = everyone
  const group = groupOf(groupsOf(members.length, round), members.indexOf(self))
  const inIt = [...group].sort((a, b) => a - b).map(rank => members[rank]!)
  return { ...everyone, members: inIt.length > 0 ? inIt : [self] }
}
