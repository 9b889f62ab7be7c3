import { addDifference } from '../aggregation/aggregation-rule.ts'
import type { GroupRule } from '../aggregation/group-rule.ts'
import type { CodecId, NamedCodec } from '../compression/codecs.ts'
import { decodeAsReceived, wireFormat } from '../compression/wire-format.ts'
import type { GroupMean } from './peer-group.ts'
import { ringAllReduce } from './ring-all-reduce.ts'

/**
 * The mean of a group's vectors by ring all-reduce, or what a rule makes of them. A ring adds the members up on their way, and a sum does
 * not say who lied: for a rule each member sends its vector to all others, and needs memory for all of theirs.
 * @param allocate allocates a vector as long as those that are averaged
 */
export function groupMean(allocate: () => Float32Array, codec: CodecId | NamedCodec, rule?: GroupRule): GroupMean {
  if (!rule) return ringAllReduce(allocate, codec)
  const format = wireFormat(codec)
  const combined = allocate()
  /** One vector for each member of the largest group so far. */
  const vectors: Float32Array[] = []
  return {
    commit() {},
    async mean(group, values, note = 0) {
      const { members, self } = group
      while (vectors.length < members.length) vectors.push(allocate())
      const received = vectors.slice(0, members.length).map(vector => vector.subarray(0, values.length))
      const own = received[members.indexOf(self)]!
      decodeAsReceived(format, values, own)
      let alike = true
      const receiveAll = async () => {
        for (const [rank, member] of members.entries()) {
          if (member === self) continue
          const [theirs] = await group.receive(member, 'values', received[rank]!, format)
          alike &&= theirs === note
        }
      }
      const others = members.filter(member => member !== self)
      await group.all([receiveAll(), ...others.map(peer => group.send(peer, 'values', own, format, [note]))])
      const result = combined.subarray(0, values.length)
      rule(received, result)
      // What a lossy codec leaves out of one's own values stays.
      if (format.encoding.lossless) values.set(result)
      else addDifference(values, result, own, 1)
      return alike
    },
  }
}
