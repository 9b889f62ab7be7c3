import * as z from 'zod'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { groupAggregation, groupRule, requireWholeValues } from '../aggregation/group-aggregation.ts'
import type { AveragerComponents } from '../averager.ts'
import { every } from '../averaging/due-shards.ts'
import { barrierTimeout, OUT_OF_STEP, synchronousAverager } from '../averaging/synchronous.ts'
import { weighGradients } from '../averaging/weighted-mean.ts'
import { codec } from '../compression/codecs.ts'
import { deltaFormat, fraction } from '../compression/compressor.ts'
import { rankSetting } from '../power-sgd/ranks.ts'
import { SummingAverager } from '../power-sgd/summing-averager.ts'
import { allGather } from '../rounds/all-gather.ts'
import { groupMean } from '../rounds/group-mean.ts'
import type { GroupMean, PeerGroup } from '../rounds/peer-group.ts'
import { actionFor, codeOf, PARAMETERS } from '../rounds/sum-names.ts'
import { algorithm } from './algorithm.ts'

const options = settings(
  {
    description: 'Synchronous: every step uses the mean of all gradients.',
    source: 'Patarasuk & Yuan 2009',
  },
  {
    every: every(200, 'Time between two averagings of the parameters, which repair failed rounds.'),
    codec: codec('float32'),
    compressor: z.enum(['none', 'top-k', 'random-k', 'powersgd']).default('none').register(keyDocumentation, {
      description: 'Sparse or low-rank gradients, with error feedback; `powersgd` is the default with `secure`.',
      source: 'Stich et al. 2018; Vogels et al. 2019, arXiv:1905.13727',
    }),
    rank: count(4096).optional().register(keyDocumentation, {
      description: 'Rank of `powersgd`. If unset, it follows the link, up to whole gradients.',
    }),
    secure: z.boolean().optional().register(keyDocumentation, {
      description: 'Secure aggregation: at least 4 peers learn only the sum of their gradients.',
      source: 'Bonawitz et al. 2017, doi:10.1145/3133956.3133982',
    }),
    fraction: fraction(),
    aggregation: groupAggregation(),
    timeout: barrierTimeout(),
  },
)
  .superRefine(requireWholeValues)
  .superRefine(({ compressor, rank, codec }, context) => {
    const refuse = (key: string, value: unknown, message: string): void =>
      context.addIssue({ code: 'custom', path: [key], message, params: { value } })
    if (compressor !== 'powersgd' && rank !== undefined) refuse('rank', rank, 'left out without `compressor: powersgd`')
    if (compressor === 'powersgd' && codec !== 'float32')
      refuse('codec', codec, 'left out with `powersgd` or `secure`, which choose their own integers')
  })

/**
 * Synchronous data-parallel SGD: every step takes the mean of all peers' gradients, by ring all-reduce, so that all hold the
 * same parameters. x <- x - eta (1/n) sum g_i. Sends 2 P (n-1)/n values a step, and is as fast as the slowest peer. With a
 * compressor each sends few values of its gradient to all others, and the rest in later steps (Aji and Heafield 2017,
 * arXiv:1704.05021). PowerSGD and secure aggregation use sliced sums instead of the ring.
 */
export const allReduce = algorithm(options, init => {
  const { codec, compressor, secure = false } = init
  if (compressor === 'powersgd' || secure)
    return components => new SummingAverager(components, { ...init, secure, rank: rankSetting(init) })
  const formatOf = deltaFormat({ ...init, compressor })
  const rule = groupRule(init.aggregation)
  return components =>
    synchronousAverager(components, init, (allocate, onWeight) => {
      const parameters = groupMean(allocate, 'float32', rule)
      const plain = formatOf ? allGather(allocate, formatOf) : groupMean(allocate, codec, rule)
      const gradients = weighGradients(plain, components.contribution, onWeight)
      // Under a rule, each member retains what a lossy codec left out of its own gradient, so models differ anyway.
      const areEqual = !rule || codec === 'float32'
      return {
        mix: async (group, values) => {
          const codes = await marked(parameters, PARAMETERS)(group, values)
          return codes.some(code => code !== PARAMETERS && code !== 0) ? OUT_OF_STEP : undefined
        },
        reduce: async (group, values, name) =>
          actionFor(codeOf(name), await marked(gradients, codeOf(name), areEqual ? components : {})(group, values)),
        commitGradient: gradients.commit,
      }
    })
})

/** A member that has seen another checksum sends this in place of its own. Members between equal neighbours would otherwise step on, while the rest compare models. */
const MODELS_DIFFER = -1

/**
 * Wraps a mean so that its messages carry two notes. The first says what is being averaged: rounds of parameters and of
 * gradients have the same messages, and must not be mixed. The second is the model's checksum: a round that breaks at
 * its very end counts for some members, and the others are then a step behind.
 * @returns a mean that resolves with the other members' first notes
 */
function marked({ mean }: GroupMean, own: number, model: Pick<AveragerComponents, 'checksum' | 'onOtherModel'> = {}) {
  return async (group: PeerGroup, values: Float32Array): Promise<number[]> => {
    const checksum = model.checksum?.()
    let differs = false
    const send: PeerGroup['send'] = (to, part, sent, format, notes, until) =>
      group.send(
        to,
        part,
        sent,
        format,
        checksum === undefined ? notes : [notes?.[0] ?? 0, differs ? MODELS_DIFFER : checksum],
        until,
      )
    const codes: number[] = []
    const receive: PeerGroup['receive'] = async (...message) => {
      const notes = await group.receive(...message)
      codes.push(notes[0] ?? 0)
      if (checksum !== undefined && (notes[1] ?? checksum) !== checksum) differs = true
      return notes
    }
    await mean({ ...group, send, receive }, values, own)
    for (const peer of differs ? group.members : []) if (peer !== group.self) model.onOtherModel?.(peer)
    return codes
  }
}
