import * as z from 'zod'
import type { Shard } from '../../core/model/layout.ts'
import { keyDocumentation, settings } from '../../core/settings/setting.ts'
import { addScaled } from '../../core/vectors/vector.ts'
import { PartnerTrust, pairAggregation } from '../aggregation/partner-trust.ts'
import { asynchronousAverager, type ExchangeResult, exchangeTimeout } from '../averaging/asynchronous.ts'
import { centre } from '../averaging/centre.ts'
import { every } from '../averaging/due-shards.ts'
import { inPairs } from '../averaging/in-pairs.ts'
import { codec } from '../compression/codecs.ts'
import { failureOf } from '../failure.ts'
import { shardView } from '../pairing/view.ts'
import { algorithm } from './algorithm.ts'

const EASGD = 'Zhang et al. 2015, arXiv:1412.6651'

const options = settings(
  {
    description: 'Elastic averaging: each peer and a centre, kept by one of them, move towards each other.',
    source: EASGD,
  },
  {
    every: every(20, 'Time between two exchanges of a shard with the centre.'),
    elasticity: z.number().gt(0).max(1).default(0.9).register(keyDocumentation, {
      description: 'How far an exchange moves the two, times the number of peers.',
      source: EASGD,
    }),
    codec: codec('int8'),
    aggregation: pairAggregation(),
    timeout: exchangeTimeout(),
  },
)

/**
 * Asynchronous elastic averaging SGD (Zhang et al. 2015, arXiv:1412.6651): every tau steps a peer and a centre variable
 * move toward each other, d = alpha (x_i - c), x_i -= d, c += d, alpha = beta / n. It is the exchange of a pair of weight
 * 2 alpha whose responder offers the centre in place of its parameters, so both sides apply the same quantised d, a lost
 * answer is asked for again, and the sum over peers and centre is preserved.
 */
export const easgd = algorithm(options, init => {
  const { elasticity, codec, aggregation } = init
  return components =>
    asynchronousAverager(components, init, context => {
      const { parameters, shards } = components
      const middle = centre(components, context.step)
      // Where shards have different numbers of peers, the most cautious alpha serves all.
      const alpha = () => elasticity / Math.max(2, ...shards.map(({ name }) => middle.members(name)))
      const own = parameters.allocate(context.longest)
      const pairs = inPairs(components, context, {
        codec,
        policy: () => 2 * alpha(),
        trust: aggregation === 'clipping' ? new PartnerTrust() : undefined,
        pick: shard => middle.keeper(shard),
        view: shard => shardView(parameters, shard),
        find(offer) {
          const shard = shards.find(({ name }) => name === offer.shard)
          return shard && offer.draw === undefined && middle.isKeptHere(shard.name) ? middle.view(shard) : undefined
        },
      })
      const exchangeHere = async (shard: Shard): Promise<ExchangeResult> => {
        const d = own.subarray(0, shard.length)
        const values = await middle.values(shard)
        const { step } = await parameters.snapshot(shard.offset, d)
        addScaled(d, values, -1)
        addScaled(values, d, alpha())
        const stamp = await parameters.apply(shard.offset, d, -alpha())
        return { outcome: 'ok', staleness: stamp.step - step }
      }
      return {
        ...pairs,
        async exchange(shard, signal) {
          if (middle.keeper(shard.name) === undefined || !middle.isKeptHere(shard.name)) {
            return await pairs.exchange(shard, signal)
          }
          return await exchangeHere(shard).catch((error: unknown) => ({ outcome: failureOf(error) }))
        },
      }
    })
})
