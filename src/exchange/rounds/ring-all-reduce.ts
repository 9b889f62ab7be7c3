import { SMALL_SWARM } from '../../core/mesh/neighbours.ts'
import { blend } from '../../core/vectors/vector.ts'
import { BOUND_BLOCK } from '../compression/codec.ts'
import type { CodecId, NamedCodec } from '../compression/codecs.ts'
import { errorFeedback } from '../compression/error-feedback.ts'
import { decodeAsReceived, wireFormat } from '../compression/wire-format.ts'
import { halvingMean } from './halving-mean.ts'
import type { GroupMean } from './peer-group.ts'

/**
 * The mean by ring all-reduce (Patarasuk and Yuan 2009): each of n chunks goes around once to be summed and once more
 * to be distributed. Every member ends with the same bits: the owner of a chunk decodes what it sends. A member sends 2
 * (n-1)/n of the vector's bytes. It rounds each value once a round, within a sum or the mean, and adds what that leaves
 * out in the next round: else every round would undo steps smaller than half a level of the codec. Chunks are whole
 * blocks of the codec, so encoding a decoded chunk again adds no error.
 * @param allocate allocates a vector as long as those that are averaged
 */
export function ringAllReduce(allocate: () => Float32Array, codec: CodecId | NamedCodec): GroupMean {
  const format = wireFormat(codec)
  const scratch = allocate()
  const feedback = codec === 'float32' ? undefined : errorFeedback(allocate)
  return {
    commit: () => feedback?.commit(),
    async mean(group, values, note = 0) {
      const { members, self } = group
      const n = members.length
      feedback?.begin()
      if (n < 2) return true
      // A ring takes 2 n trips, but rounds each value only once at each member, as a lossy codec needs.
      if (!feedback && n - 1 > SMALL_SWARM) return await halvingMean(group, values, scratch, note)
      const rank = members.indexOf(self)
      const next = members[(rank + 1) % n]!
      const previous = members[(rank + n - 1) % n]!
      const size = BOUND_BLOCK * Math.ceil(values.length / (n * BOUND_BLOCK))
      const startOf = (index: number) => Math.min((((index % n) + n) % n) * size, values.length)
      const chunk = (index: number) => values.subarray(startOf(index), startOf(index) + size)
      blend(chunk(rank), 1 / n, chunk(rank), 0) // the other chunks are divided as they are added up
      let alike = true
      let received = note // goes around with the sums
      for (let s = 0; s < n - 1; s++) {
        const [sum, mine] = [chunk(rank - s), chunk(rank - s - 1)]
        const incoming = scratch.subarray(0, mine.length)
        feedback?.encode(decodeAsReceived, format, sum, startOf(rank - s))
        const receiving = group.receive(previous, `sum-${s}`, incoming, format)
        await group.all([receiving, group.send(next, `sum-${s}`, sum, format, [received])])
        received = (await receiving)[0] ?? 0
        alike &&= received === note
        blend(mine, 1 / n, incoming, 1)
      }
      feedback?.encode(decodeAsReceived, format, chunk(rank + 1), startOf(rank + 1))
      for (let s = 0; s < n - 1; s++) {
        await group.all([
          group.send(next, `mean-${s}`, chunk(rank + 1 - s), format),
          group.receive(previous, `mean-${s}`, chunk(rank - s), format),
        ])
      }
      return alike
    },
  }
}
