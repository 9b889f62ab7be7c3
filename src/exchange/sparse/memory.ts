import { createArena } from '../../core/arena.ts'
import { MOST_IN_MEMORY } from '../../core/long-vector.ts'
import { type ParameterHost, sharedFloats } from '../../core/parameters.ts'

/** Six bytes for each of so many parameters, and the buffers of some parts, fit an arena's 4 GiB. */
const MOST_IN_ARENA = 2 ** 29

/** Where the vectors of `sparse` lie. */
export interface SparseMemory {
  /** For a part or less, in reach of the SIMD loops. */
  allocate: ParameterHost['allocate']
  /** For the shared model and the unsent change. Outside the arena, the loops work on copies of single chunks. */
  allocateLong: ParameterHost['allocate']
}

/** The built-in trainer needs its arena for itself. A user's loop takes any array, so beside a large one `sparse` has an arena of its own. */
export function sparseMemory(host: Pick<ParameterHost, 'allocate' | 'scratch'>, length: number): SparseMemory {
  if (!host.scratch || length <= MOST_IN_MEMORY || length > MOST_IN_ARENA)
    return { allocate: count => host.allocate(count), allocateLong: sharedFloats }
  const arena = createArena()
  return { allocate: count => arena.floats(count), allocateLong: count => arena.floats(count) }
}
