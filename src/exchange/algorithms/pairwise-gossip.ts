import { settings } from '../../core/settings/setting.ts'
import { PartnerTrust, pairAggregation } from '../aggregation/partner-trust.ts'
import { staleness, stalenessPolicy } from '../aggregation/staleness.ts'
import { asynchronousAverager, exchangeTimeout } from '../averaging/asynchronous.ts'
import { pacing, requireAuto } from '../averaging/exchange-budget.ts'
import { inPairs } from '../averaging/in-pairs.ts'
import { codec } from '../compression/codecs.ts'
import { shardView } from '../pairing/view.ts'
import { partnerChoice, topology } from '../topology/partner-choice.ts'
import { algorithm, secondMoment } from './algorithm.ts'

const options = settings(
  {
    description: 'Asynchronous gossip with one peer at a time.',
    source: 'Lian et al. 2018, arXiv:1710.06952',
  },
  {
    ...pacing(),
    codec: codec('int8'),
    topology: topology(),
    aggregation: pairAggregation(),
    staleness: staleness(),
    secondMoment: secondMoment(),
    timeout: exchangeTimeout(),
  },
).superRefine(requireAuto)

/**
 * Asynchronous pairwise gossip (AD-PSGD, Lian et al. 2018, arXiv:1710.06952) by the single-delta rule: a pair agrees on
 * one quantised delta d and a weight w; the initiator adds w d and the responder subtracts it, each between two of its
 * own steps. Whatever the codec, the staleness and the steps made meanwhile, the sum over both is unchanged.
 */
export const pairwiseGossip = algorithm(options, init => {
  const policy = stalenessPolicy(init.staleness)
  return components =>
    asynchronousAverager(components, init, context => {
      const { parameters, shards } = components
      const views = new Map(shards.map(shard => [shard.name, shardView(parameters, shard)]))
      return inPairs(components, context, {
        codec: init.codec,
        policy,
        contribution: components.contribution,
        trust: init.aggregation === 'clipping' ? new PartnerTrust(components.contribution) : undefined,
        ...partnerChoice(init.topology, components),
        view: shard => views.get(shard.name)!,
        find: offer => (offer.draw === undefined ? views.get(offer.shard) : undefined),
      })
    })
})
