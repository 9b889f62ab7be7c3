import { settings } from '../../core/settings/setting.ts'
import { groupAggregation, groupRule, requireWholeValues } from '../aggregation/group-aggregation.ts'
import { codec } from '../compression/codecs.ts'
import { compressor, deltaFormat, fraction } from '../compression/compressor.ts'
import { allGather } from '../rounds/all-gather.ts'
import { groupMean } from '../rounds/group-mean.ts'
import type { GroupMean, PeerGroup } from '../rounds/peer-group.ts'
import { algorithm } from './algorithm.ts'
import { every } from './due-shards.ts'
import { barrierTimeout, OUT_OF_STEP, synchronousAverager } from './synchronous.ts'

const options = settings(
  {
    description: 'Synchronous: every step uses the mean of all gradients.',
    source: 'Patarasuk & Yuan 2009',
  },
  {
    every: every(200, 'Time between two averagings of the parameters, which repair failed rounds.'),
    codec: codec('float32'),
    compressor: compressor(),
    fraction: fraction(),
    aggregation: groupAggregation(),
    timeout: barrierTimeout(),
  },
).superRefine(requireWholeValues)

/**
 * Synchronous data-parallel SGD: every step takes the mean of all peers' gradients, by ring all-reduce, so that all hold the
 * same parameters. x <- x - eta (1/n) sum g_i. Sends 2 P (n-1)/n values a step, and is as fast as the slowest peer. With a
 * compressor each sends few values of its gradient to all others, and the rest in later steps (Aji and Heafield 2017,
 * arXiv:1704.05021).
 */
export const allReduce = algorithm(options, init => {
  const { codec } = init
  const formatOf = deltaFormat(init)
  const rule = groupRule(init.aggregation)
  return components =>
    synchronousAverager(components, init, allocate => {
      const parameters = groupMean(allocate, 'float32', rule)
      const gradients = formatOf ? allGather(allocate, formatOf) : groupMean(allocate, codec, rule)
      return {
        mix: marked(parameters, PARAMETERS, GRADIENT),
        reduce: marked(gradients, GRADIENT, PARAMETERS),
        commitGradient: gradients.commit,
      }
    })
})

/** Notes that say what a member brings to a round. Earlier releases send 0 with both. */
const GRADIENT = 1
const PARAMETERS = 2

/** Both kinds of round have the same messages, so only the note keeps one member's gradient out of another's parameters. */
function marked({ mean }: GroupMean, own: number, other: number) {
  return async (group: PeerGroup, values: Float32Array): Promise<typeof OUT_OF_STEP | undefined> => {
    let isMixed = false
    const receive: PeerGroup['receive'] = async (...message) => {
      const notes = await group.receive(...message)
      isMixed ||= notes[0] === other
      return notes
    }
    await mean({ ...group, receive }, values, own)
    return isMixed ? OUT_OF_STEP : undefined
  }
}
