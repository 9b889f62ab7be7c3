import { addScaled, copyVector, inSlices, triad } from '../../core/vectors/vector.ts'
import type { GroupRule } from '../aggregation/group-rule.ts'
import type { CodecId, NamedCodec } from '../compression/codecs.ts'
import type { WireFormat } from '../compression/wire-format.ts'
import { allGather } from './all-gather.ts'
import { fingerprint } from './fingerprint.ts'
import { groupMean } from './group-mean.ts'
import type { GroupMean, PeerGroup } from './peer-group.ts'
import { ringAllReduce } from './ring-all-reduce.ts'

/**
 * The mean of parameters of which only what changed since the last averaging round is sent, in a lossy encoding (Basu
 * et al. 2019, arXiv:1906.02367). Changes are counted from a reference, the result of the last round, the same to the
 * bit for all members. A peer with another reference, because it is new or missed a round, is recognised by the
 * reference's fingerprint: then all average their parameters exactly, as float32, and have one reference again.
 */
export interface MeanOfChanges {
  /** Sets the first reference. Call it before the first `mean`. */
  begin(values: Float32Array): void
  /**
   * Puts the mean in place of `values`. It is the reference from the next `commit` on.
   * @param common is called where references differ. It may return a base that all members have after all, to which the
   * mean change is then added.
   * @returns whether all had the same reference, or none is needed
   */
  mean(group: PeerGroup, values: Float32Array, common?: () => Promise<Float32Array | undefined>): Promise<boolean>
  /**
   * Makes `values` the next reference in place of the mean, where all members have derived them from it alike. Call it
   * between `mean` and `commit`.
   */
  take(values: Float32Array): void
  commit(): void
}

/**
 * @param formatOf the format of a change by sender and round, if only a few of its values are sent
 * @param rule combines the members' whole parameters in place of the mean, and so needs no reference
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
  /** The change while it is being averaged, and then the next reference. */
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
