import * as z from 'zod'
import { keyDocumentation, settings } from '../../core/settings/setting.ts'
import { PartnerTrust, pairAggregation } from '../aggregation/partner-trust.ts'
import { staleness, stalenessPolicy } from '../aggregation/staleness.ts'
import { asynchronousAverager, exchangeTimeout } from '../averaging/asynchronous.ts'
import { every } from '../averaging/due-shards.ts'
import { inPairs } from '../averaging/in-pairs.ts'
import { codec } from '../compression/codecs.ts'
import { coordinateViews, drawLength } from '../pairing/coordinates.ts'
import { partnerChoice, topology } from '../topology/partner-choice.ts'
import { algorithm } from './algorithm.ts'

const SPARTA = 'Beton et al. 2025'

const options = settings(
  { description: 'Frequent pairwise gossip of a small random subset of the parameters.', source: SPARTA },
  {
    every: every(1),
    fraction: z.number().gt(0).max(1).default(0.005).register(keyDocumentation, {
      description: 'Share of the coordinates that an exchange averages.',
      source: SPARTA,
    }),
    codec: codec('float32'),
    topology: topology(),
    aggregation: pairAggregation(),
    staleness: staleness(),
    timeout: exchangeTimeout(),
  },
)

/** Draws are numbered from 0 to below this number. */
const DRAWS = 2 ** 32

/**
 * SPARTA (Beton et al. 2025): often, but only random coordinates. Here in pairs and without a barrier: each exchange
 * draws its own set, whose number the offer carries, and averages it by a single delta as pairwise gossip does a shard.
 * The sum over the swarm is preserved as there. One exchange of a random pair contracts the consensus distance by
 * 1 - p/(n-1), and a round of n/2 of them by 1 - p n/(2(n-1)).
 */
export const sparta = algorithm(options, init => {
  const { fraction, codec } = init
  const policy = stalenessPolicy(init.staleness)
  return components =>
    asynchronousAverager(components, init, context => {
      const { parameters, shards, run, random } = components
      const draws = random.fork('draws')
      // `context.longest` is the number of values in the longest shard.
      const views = () => coordinateViews(parameters, run, fraction, context.longest)
      const ours = views()
      const asked = views()
      return inPairs(components, context, {
        codec,
        policy,
        contribution: components.contribution,
        trust: init.aggregation === 'clipping' ? new PartnerTrust() : undefined,
        longest: drawLength(context.longest, fraction),
        ...partnerChoice(init.topology, components),
        view: shard => ours.view(shard, draws.integer(DRAWS)),
        find({ shard: name, draw }) {
          const shard = shards.find(candidate => candidate.name === name)
          return shard && draw !== undefined ? asked.view(shard, draw) : undefined
        },
      })
    })
})
