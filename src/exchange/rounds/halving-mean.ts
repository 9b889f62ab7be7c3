import { blend } from '../../core/vectors/vector.ts'
import { wireFormat } from '../compression/wire-format.ts'
import type { PeerGroup } from './peer-group.ts'

/**
 * Replaces `values` by the group's exact mean in 2 log2(n) trips, with the bytes of a ring, for any n (Träff 2024,
 * arXiv:2410.14234). The vector has one chunk for each member. A member passes on half of the sums that it still holds,
 * until it has only that of its own chunk. The means then go back the same way.
 * @param scratch a vector as long as `values`
 * @param note an integer that the members compare, such as a fingerprint of the model from which their changes count
 * @returns whether all members gave the same note
 */
export async function halvingMean(
  group: PeerGroup,
  values: Float32Array,
  scratch: Float32Array,
  note: number,
): Promise<boolean> {
  const { members, self } = group
  const [n, rank, format] = [members.length, members.indexOf(self), wireFormat('float32')]
  const startOf = (chunk: number): number => Math.floor((chunk * values.length) / n)
  /** Chunks counted from this member's own, in two pieces where they wrap around. */
  const piecesOf = (vector: Float32Array, from: number, count: number): Float32Array[] => {
    const first = (rank + from) % n
    const head = vector.subarray(startOf(first), startOf(Math.min(n, first + count)))
    return first + count > n ? [head, vector.subarray(0, startOf(first + count - n))] : [head]
  }
  let alike = true
  const pass = async (distance: number, sent: Float32Array[], received: Float32Array[]): Promise<void> => {
    const [to, from] = [members[(rank + n + distance) % n]!, members[(rank + n - distance) % n]!]
    const send = async (): Promise<void> => {
      for (const [i, piece] of sent.entries())
        await group.send(to, `half${distance}.${i}`, piece, format, [note, Number(alike)])
    }
    const receive = async (): Promise<void> => {
      for (const [i, piece] of received.entries()) {
        const [theirs, wereAlike] = await group.receive(from, `half${distance}.${i}`, piece, format)
        alike &&= theirs === note && wereAlike === 1
      }
    }
    await group.all([send(), receive()])
  }
  const trips: { stay: number; leave: number }[] = []
  for (let held = n; held > 1; held = Math.ceil(held / 2))
    trips.push({ stay: Math.ceil(held / 2), leave: Math.floor(held / 2) })

  blend(values, 1 / n, values, 0)
  for (const { stay, leave } of trips) {
    const incoming = piecesOf(scratch, 0, leave)
    await pass(stay, piecesOf(values, stay, leave), incoming)
    for (const [i, sum] of piecesOf(values, 0, leave).entries()) blend(sum, 1, incoming[i]!, 1)
  }
  for (const { stay, leave } of values.length > 0 ? trips.toReversed() : [])
    await pass(-stay, piecesOf(values, 0, leave), piecesOf(values, stay, leave))
  return alike
}
