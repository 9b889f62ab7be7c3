import type { ParameterLayout, Shard } from '../../core/model/layout.ts'
import { isExpert } from '../../core/model/shard-layout.ts'
import { rootMeanSquare, sumOfSquares } from '../../core/vectors/vector.ts'

/**
 * The largest root mean square of an expert from another peer, in multiples of that of the trunk, which is all that
 * belongs to no expert. No expert can serve as the measure: a Byzantine peer could multiply its copy with every
 * renewal, or leave it to be taken over.
 */
export const LARGEST_EXPERT = 100

/** Returns the experts of a vector that exceed `LARGEST_EXPERT`. */
export function oversizedExperts({ shards }: ParameterLayout, parameters: Float32Array): Shard[] {
  const valuesOf = ({ offset, length }: Shard) => parameters.subarray(offset, offset + length)
  const trunk = shards.filter(({ name }) => !isExpert(name))
  const squares = trunk.reduce((sum, shard) => sum + sumOfSquares(valuesOf(shard)), 0)
  const largest = LARGEST_EXPERT * Math.sqrt(squares / trunk.reduce((sum, { length }) => sum + length, 0))
  return shards.filter(shard => isExpert(shard.name) && rootMeanSquare(valuesOf(shard)) > largest)
}
