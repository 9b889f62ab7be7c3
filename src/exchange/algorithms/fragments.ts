import * as z from 'zod'
import { oneOf } from '../../core/settings/configurable.ts'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { PartnerTrust, pairAggregation } from '../aggregation/partner-trust.ts'
import { staleness, stalenessPolicy } from '../aggregation/staleness.ts'
import { asynchronousAverager } from '../averaging/asynchronous.ts'
import { FragmentExchanges } from '../fragments/fragment-exchanges.ts'
import { liveNeighbours } from '../topology/partner-choice.ts'
import { linkedTopologies, orPlainName } from '../topology/topologies.ts'
import { algorithm, secondMoment } from './algorithm.ts'

/** The largest `length`. A fragment holds a little less, to leave room for its head. */
const LONGEST = 64_270

const options = settings(
  {
    description:
      'Gossip through gossipsub: each peer publishes its shards, and averages with all its neighbours at once.',
  },
  {
    every: z
      .union([z.literal('auto'), count(1_000_000_000)])
      .default(5)
      .register(keyDocumentation, {
        description:
          'Time between two publications of the same shard. A new run gets `auto`: as often as CPU and bandwidth allow.',
        unit: 'local steps',
      }),
    length: count(LONGEST).default(32_768).register(keyDocumentation, {
      description: 'Maximum number of values in a fragment.',
      unit: 'values',
    }),
    sliced: z.boolean().optional().register(keyDocumentation, {
      description:
        'Whether a publication holds only the next `length` values of its shard, so that averaging the whole model takes many periods. If left out, it holds the whole shard.',
    }),
    weight: z.number().gt(0).max(1).default(0.25).register(keyDocumentation, {
      description:
        'The most that one neighbour moves a peer. With d neighbours it is at most 1/(d + 1). A new run gets 0.5.',
      unit: 'share of the distance',
    }),
    topology: orPlainName(linkedTopologies, oneOf('kind', linkedTopologies, 'complete').settings)
      .optional()
      .register(keyDocumentation, {
        description:
          'The neighbours. A plain name, such as `ring`, stands for its `kind`. If left out: all others up to eight peers, and about log2(n) + 2 beyond.',
      }),
    aggregation: pairAggregation(),
    staleness: staleness(),
    secondMoment: secondMoment(),
  },
)

/** Seconds for which an exchange waits for a first answer. A later one is still mixed. */
const ANSWER_SECONDS = 15

/**
 * Gossip through gossipsub. Each peer publishes its shards and their optimizer moments in fragments, on a topic of its own, and adds
 * w (theirs - own) for each neighbour, with both values as they were published. Nobody commits, so the sum over the swarm is preserved
 * only as far as two neighbours take the same pair of publications.
 */
export const fragments = algorithm(options, ({ every, length, sliced, weight, topology, aggregation, staleness }) => {
  const policy = staleness.policy === 'none' ? undefined : stalenessPolicy(staleness)
  const isSliced = sliced ?? false
  return components =>
    asynchronousAverager(components, { every, timeout: ANSWER_SECONDS }, context => {
      const trust = aggregation === 'clipping' ? new PartnerTrust(components.contribution) : undefined
      const graph = topology && liveNeighbours(topology, components)
      return new FragmentExchanges(components, context, { length, isSliced, weight, policy, trust, graph })
    })
})
