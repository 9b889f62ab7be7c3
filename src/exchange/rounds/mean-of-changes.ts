import { copyVector, triad } from '../../core/vector.ts'
import type { GroupRule } from '../aggregation/group-rule.ts'
import type { CodecId, NamedCodec } from '../compression/codecs.ts'
import type { WireFormat } from '../compression/wire-format.ts'
import { allGather } from './all-gather.ts'
import { groupMean } from './group-mean.ts'
import type { PeerGroup } from './peer-group.ts'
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
  /** Puts the mean in place of `values`. @returns whether all had the same reference, or none is needed */
  mean(group: PeerGroup, values: Float32Array): Promise<boolean>
  /** The result of the round for all members: the reference from the next `commit` on. */
  take(values: Float32Array): void
  commit(): void
}

/**
 * @param formatOf if few values of a change are sent: how, by sender and round
 * @param rule combines the members' parameters in place of the mean; whole, so without a reference
 */
export function meanOfChanges(
  allocate: () => Float32Array,
  codec: CodecId | NamedCodec,
  formatOf?: (sender: string, round: number) => WireFormat,
  rule?: GroupRule,
): MeanOfChanges {
  const exact = groupMean(allocate, rule ? codec : 'float32', rule)
  // Without a lossy encoding, a reference gains nothing.
  if (rule || (codec === 'float32' && !formatOf)) {
    return { begin() {}, mean: (group, values) => exact.mean(group, values), take() {}, commit() {} }
  }
  const changes = formatOf ? allGather(allocate, formatOf) : ringAllReduce(allocate, codec)
  let reference = allocate()
  /** What changed, while that is averaged; then the reference to come. */
  let next = allocate()
  let alike = false
  return {
    begin: values => copyVector(reference, values),
    async mean(group, values) {
      triad(next, values, reference, -1)
      alike = await changes.mean(group, next, fingerprint(reference))
      if (alike) triad(values, reference, next, 1)
      else await exact.mean(group, values)
      return alike
    },
    take: values => copyVector(next, values),
    commit() {
      ;[reference, next] = [next, reference]
      if (alike) changes.commit()
    },
  }
}

/**
 * Differs if one value does, and almost surely if several do. It tells who missed a round, and is no protection against a peer
 * that looks for values with the same one: it could just as well send another's. SHA-256 took a third of a round.
 */
export function fingerprint({ buffer, byteOffset, length }: Float32Array): number {
  const words = new Int32Array(buffer, byteOffset, length)
  // Two hashes, because a step of one waits for its last one.
  let [a, b] = [0, 0]
  for (let i = 1; i < length; i += 2) {
    a = Math.imul(a ^ words[i - 1]!, 0x9e3779b1)
    b = Math.imul(b ^ words[i]!, 0x85ebca77)
    a ^= a >>> 15
    b ^= b >>> 15
  }
  if (length % 2 === 1) a = Math.imul(a ^ words[length - 1]!, 0x9e3779b1)
  return ((a ^ b) >>> 0) * 2 ** 21 + (b >>> 11)
}
