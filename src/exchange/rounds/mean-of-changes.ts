import { inSlices } from '../../core/in-slices.ts'
import { addScaled, copyVector, triad } from '../../core/vector.ts'
import type { GroupRule } from '../aggregation/group-rule.ts'
import type { CodecId, NamedCodec } from '../compression/codecs.ts'
import type { WireFormat } from '../compression/wire-format.ts'
import { allGather } from './all-gather.ts'
import { fingerprint } from './fingerprint.ts'
import { groupMean } from './group-mean.ts'
import type { GroupMean, PeerGroup } from './peer-group.ts'
import { ringAllReduce } from './ring-all-reduce.ts'

/**
 * The mean of parameters of which only what changed since the last round is sent, in a lossy encoding (Basu et al. 2019,
 * arXiv:1906.02367). Changes are counted from a reference, the result of the last round, the same to the bit for all members.
 * A peer with another reference, because it is new or missed a round, is recognised by the reference's fingerprint: then all
 * average their parameters exactly, as float32, and have one reference again.
 */
export interface MeanOfChanges {
  /** Where changes are counted from at first. */
  begin(values: Float32Array): void
  /**
   * Puts the mean in place of `values`. It is the reference from the next `commit` on.
   * @param common asked where references differ: one that all members have after all, to which the mean change is then added
   * @returns whether all had the same reference, or none is needed
   */
  mean(group: PeerGroup, values: Float32Array, common?: () => Promise<Float32Array | undefined>): Promise<boolean>
  /** What all members made of the mean becomes the reference in its place. */
  take(values: Float32Array): void
  commit(): void
}

/**
 * @param formatOf if few values of a change are sent: how, by sender and round
 * @param rule combines the members' parameters in place of the mean; whole, so without a reference
 * @param weigh turns a plain mean into a weighted one
 */
export function meanOfChanges(
  allocate: () => Float32Array,
  codec: CodecId | NamedCodec,
  formatOf?: (sender: string, round: number) => WireFormat,
  rule?: GroupRule,
  weigh = (plain: GroupMean): GroupMean => plain,
): MeanOfChanges {
  const exact = weigh(groupMean(allocate, rule ? codec : 'float32', rule))
  // Without a lossy encoding, a reference gains nothing.
  if (rule || (codec === 'float32' && !formatOf)) {
    return { begin() {}, mean: (group, values) => exact.mean(group, values), take() {}, commit() {} }
  }
  const changes = weigh(formatOf ? allGather(allocate, formatOf) : ringAllReduce(allocate, codec))
  let reference = allocate()
  /** What changed, while that is averaged; then the reference to come. */
  let next = allocate()
  let alike = false
  return {
    begin: values => copyVector(reference, values),
    async mean(group, values, common) {
      triad(next, values, reference, -1)
      const base = (await changes.mean(group, next, fingerprint(reference))) ? reference : await common?.()
      alike = base !== undefined
      if (!base) {
        await exact.mean(group, values)
        copyVector(next, values)
        return false
      }
      for (const [mean, before, into] of inSlices(next, base, values)) {
        addScaled(mean, before, 1)
        copyVector(into, mean)
      }
      return true
    },
    take: values => copyVector(next, values),
    commit() {
      ;[reference, next] = [next, reference]
      if (alike) changes.commit()
    },
  }
}
