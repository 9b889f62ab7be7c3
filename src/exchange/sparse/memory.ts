import { createArena } from '../../core/vectors/arena.ts'
import { MOST_IN_MEMORY } from '../../core/vectors/long-vector.ts'
import { type ParameterHost, sharedFloats } from '../../core/vectors/parameters.ts'

/**
 * The most parameters for which an arena (WebAssembly memory, which the SIMD loops can reach) is used. Six bytes for
 * each, and the buffers of some ranges, fit its 4 GiB.
 */
const MOST_IN_ARENA = 2 ** 29

/** The allocators for the vectors of `sparse` averaging. */
export interface SparseMemory {
  /** Allocates a vector of at most a range's length, in reach of the SIMD loops. */
  allocate: ParameterHost['allocate']
  /** Allocates the shared model or the unsent change. Outside the arena, the loops work on copies of single chunks. */
  allocateLong: ParameterHost['allocate']
}

/**
 * Chooses the memory for `sparse`. The built-in engine needs its arena for itself. A trainer in PyTorch takes any array,
 * so beside a large one `sparse` has an arena of its own.
 */
export function sparseMemory(
  host: Pick<ParameterHost, 'allocate' | 'scratch' | 'workSparse'>,
  length: number,
): SparseMemory {
  const takesAnyArray = host.scratch || host.workSparse
  if (!takesAnyArray || length <= MOST_IN_MEMORY || length > MOST_IN_ARENA)
    return { allocate: count => host.allocate(count), allocateLong: sharedFloats }
  const arena = createArena()
  return { allocate: count => arena.floats(count), allocateLong: count => arena.floats(count) }
}
