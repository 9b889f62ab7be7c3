import { settings } from '../../core/settings/setting.ts'
import { groupAggregation, groupRule, requireWholeValues } from '../aggregation/group-aggregation.ts'
import { every } from '../averaging/due-shards.ts'
import { barrierTimeout, synchronousAverager } from '../averaging/synchronous.ts'
import { weighParameters } from '../averaging/weighted-mean.ts'
import { codec } from '../compression/codecs.ts'
import { compressor, deltaFormat, fraction } from '../compression/compressor.ts'
import { meanOfChanges } from '../rounds/mean-of-changes.ts'
import { algorithm, noMasks } from './algorithm.ts'

const options = settings(
  {
    description: 'Synchronous: every few steps all peers set their parameters to the mean.',
    source: 'Stich 2019, arXiv:1805.09767',
  },
  {
    every: every(20, 'Interval between two averaging rounds.'),
    codec: codec('float32'),
    compressor: compressor(),
    fraction: fraction(),
    aggregation: groupAggregation(),
    secure: noMasks(),
    timeout: barrierTimeout(),
  },
).superRefine(requireWholeValues)

/**
 * Local SGD (Stich 2019, arXiv:1805.09767): every H steps all peers wait for each other and set their parameters to
 * the mean, by ring all-reduce. Sends 2 P (n-1)/n values every H steps. Under a lossy codec or a compressor only what changed
 * since the last time travels, with error feedback: Qsparse-local-SGD (Basu et al. 2019, arXiv:1906.02367).
 * With `sites.weights: examples` this is FedAvg with all clients in every round (McMahan et al. 2017, arXiv:1602.05629).
 */
export const localSgd = algorithm(options, init => {
  const formatOf = deltaFormat(init)
  return components =>
    synchronousAverager(components, init, (allocate, onWeight) => {
      const average = meanOfChanges(allocate, init.codec, formatOf, groupRule(init.aggregation), plain =>
        weighParameters(plain, components.contribution, onWeight),
      )
      return { begin: average.begin, mix: average.mean, commit: average.commit }
    })
})
