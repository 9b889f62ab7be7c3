import type { PeerId } from '../../network/transport.ts'
import { errorFeedback } from '../compression/error-feedback.ts'
import { encodeOnce, type WireFormat } from '../compression/wire-format.ts'
import type { GroupMean } from './peer-group.ts'

/**
 * The mean of deltas of which few values are sent, or what the group's aggregation rule makes of them. A sum of sparse vectors
 * is not sparse, so there is no ring: each member sends its delta to all others, n - 1 times, and all add them up in the same
 * order. What a member leaves out is in its next delta.
 * @param allocate allocates a vector as long as those that are averaged
 * @param formatOf how the delta of a sender travels in an averaging round
 */
export function allGather(
  allocate: () => Float32Array,
  formatOf: (sender: PeerId, round: number) => WireFormat,
): GroupMean {
  const feedback = errorFeedback(allocate)
  const own = allocate()
  const received = allocate()
  return {
    commit: () => feedback.commit(),
    async mean(group, values, note = 0) {
      const { members, self, round } = group
      feedback.begin()
      own.set(values)
      const encoded = feedback.encode(encodeOnce, formatOf(self, round), own)
      const others = members.filter(member => member !== self)
      let alike = true
      await group.all([receiveAll(), ...others.map(peer => group.send(peer, 'delta', own, encoded, [note]))])
      return alike

      async function receiveAll(): Promise<void> {
        values.fill(0)
        for (const member of members) {
          if (member === self) group.aggregate(values, own, 1 / members.length)
          else {
            const [theirs] = await group.receive(member, 'delta', received, formatOf(member, round))
            group.aggregate(values, received, 1 / members.length)
            alike &&= theirs === note
          }
        }
      }
    },
  }
}
