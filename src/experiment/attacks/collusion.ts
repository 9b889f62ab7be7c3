import { consensusDistance, sumOfSquares } from '../../core/vector.ts'
import type { CreateAttack } from './attack.ts'

/**
 * How far the attackers pull from the honest peers' mean, in multiples of those peers' own distance from it. This is
 * near the edge of what they accept.
 */
const REACH = 2.5

/**
 * All attackers pull towards the parameters of the beginning, which unlearns what was learnt, and each time only as far as they
 * expect to be followed: they know the defence.
 */
export const collusion: CreateAttack = ({ honest }) => {
  const beginning = new Map<number, Float32Array>()
  return {
    claim(values, offset) {
      const start = beginning.get(offset) ?? values.slice()
      beginning.set(offset, start)
      const back = start.map((value, i) => value - values[i]!)
      const near = honest().map(peer => peer.subarray(offset, offset + values.length))
      const share = REACH * Math.sqrt(consensusDistance(near, values) / Math.max(sumOfSquares(back), 1e-30))
      for (let i = 0; i < values.length; i++) values[i] = values[i]! + Math.min(1, share) * back[i]!
    },
  }
}
