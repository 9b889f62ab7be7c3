import { MurmurError } from '../../core/errors.ts'
import { blend } from '../../core/vectors/vector.ts'
import type { Contribution } from '../averager.ts'
import type { GroupMean } from '../rounds/peer-group.ts'
import { ringAllReduce } from '../rounds/ring-all-reduce.ts'
import type { OnWeight } from './synchronous.ts'

// A weighted mean is the plain mean of vectors that each member has multiplied by its weight over the mean weight.

/**
 * Weighs parameters by the sites' examples. The factors must add up exactly, or the model would be scaled, so the
 * averaging round averages the weights first.
 */
export function weighParameters(
  plain: GroupMean,
  contribution: Contribution | undefined,
  onWeight: OnWeight,
): GroupMean {
  const weightsOf = contribution?.exampleWeights
  if (!weightsOf) return plain
  const ring = ringAllReduce(() => new Float32Array(1), 'float32')
  return {
    commit: plain.commit,
    async mean(group, values, note) {
      const { own } = weightsOf(group.members.filter(peer => peer !== group.self))
      const mean = Float32Array.of(own)
      await ring.mean(group, mean)
      const factor = own / mean[0]!
      // No member can hold more than all of the weight. One more allows for rounding.
      if (!(factor > 0 && factor < group.members.length + 1))
        throw new MurmurError({ code: 'MESSAGE_INVALID', message: 'Expected positive weights from the other sites' })
      onWeight(Math.min(1, factor / group.members.length))
      blend(values, factor, values, 0)
      return await plain.mean(group, values, note)
    },
  }
}

/** Weighs gradients by the examples that the sites have reported, which costs no round trip. A missing report only changes that step's weights. */
export function weighGradients(
  plain: GroupMean,
  contribution: Contribution | undefined,
  onWeight: OnWeight,
): GroupMean {
  const weightsOf = contribution?.exampleWeights
  if (!weightsOf) return plain
  return {
    commit: plain.commit,
    mean(group, values, note) {
      const { own, mean } = weightsOf(group.members.filter(peer => peer !== group.self))
      onWeight(own / mean / group.members.length)
      blend(values, own / mean, values, 0)
      return plain.mean(group, values, note)
    },
  }
}
