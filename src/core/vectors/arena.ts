import { type Loops, loopsIn, PAGE, reserveMemory, SCRATCH_BYTES, type SharedMemory } from '../simd/loops.ts'
import { sharedFloats } from './parameters.ts'

/**
 * Memory for long-lived vectors that the WebAssembly SIMD loops can access. A loop can access one memory only, so all
 * its vectors must be in the same arena. Threads can share an arena. Single vectors are never freed, only the whole
 * arena.
 *
 * An arena holds 4 GiB. If it is full, or if WebAssembly lacks memory or SIMD, vectors are allocated outside it and use
 * the TypeScript loops, which are slower and give bit-identical results.
 */
export interface Arena {
  /** Another thread opens the same arena with `createArena(memory)`. Undefined without WebAssembly memory. */
  readonly memory: SharedMemory | undefined
  /** Allocates a vector of zeros, in whole pages of 64 KiB. */
  floats(length: number): Float32Array<SharedArrayBuffer>
  /** A reference to the vector for a thread with the same arena, which would not recognise the vector itself. */
  locate(vector: Float32Array<SharedArrayBuffer>): VectorLocation
  /** The vector of a reference that another thread created with `locate`. */
  at(location: VectorLocation): Float32Array<SharedArrayBuffer>
}

/** A vector's position in an arena, or the vector itself if it is outside. */
export type VectorLocation = { byteOffset: number; length: number } | Float32Array<SharedArrayBuffer>

/** The SIMD loops of one thread, and their scratch memory. */
export interface Simd {
  loops: Loops
  scratch: Uint8Array<SharedArrayBuffer>
}

/** The SIMD loops of each buffer that an arena's memory has had: growing the memory creates a new buffer. */
const simdOfBuffer = new WeakMap<ArrayBufferLike, Simd>()

/**
 * The SIMD loops for these vectors; undefined if they are not all in the same arena.
 * @param count number of values that the loop accesses in each vector
 * @throws RangeError if a vector is shorter
 */
export function simdFor(count: number, ...vectors: readonly ArrayBufferView[]): Simd | undefined {
  const simd = simdOfBuffer.get(vectors[0]!.buffer)
  for (const vector of vectors) {
    if (vector.byteLength < 4 * count) throw new RangeError(`Expected ${count} values, got ${vector.byteLength / 4}`)
    if (simdOfBuffer.get(vector.buffer) !== simd) return undefined
  }
  return simd
}

/**
 * Creates an arena, or opens another thread's.
 * @param memory the memory of an arena from another thread. @default a new arena
 */
export function createArena(memory: SharedMemory | undefined = reserveMemory()): Arena {
  const loops = memory && loopsIn(memory)
  const at = memory && loops && allocate(memory, SCRATCH_BYTES)
  if (!memory || !loops || at === undefined) return nowhere
  return new WasmArena(memory, { loops, scratch: new Uint8Array(memory.buffer, at, SCRATCH_BYTES) })
}

/** Allocates by growing the memory, which is atomic across threads and needs no other bookkeeping. */
function allocate(memory: SharedMemory, bytes: number): number | undefined {
  try {
    return memory.grow(Math.ceil(bytes / PAGE)) * PAGE
  } catch {
    // The arena is full.
    return undefined
  }
}

class WasmArena implements Arena {
  readonly memory: SharedMemory
  readonly #simd: Simd

  constructor(memory: SharedMemory, simd: Simd) {
    this.memory = memory
    this.#simd = simd
  }

  floats(length: number): Float32Array<SharedArrayBuffer> {
    const byteOffset = allocate(this.memory, 4 * length)
    return byteOffset === undefined ? sharedFloats(length) : this.at({ byteOffset, length })
  }

  locate(vector: Float32Array<SharedArrayBuffer>): VectorLocation {
    if (simdOfBuffer.get(vector.buffer) !== this.#simd) return vector
    return { byteOffset: vector.byteOffset, length: vector.length }
  }

  at(location: VectorLocation): Float32Array<SharedArrayBuffer> {
    if (location instanceof Float32Array) return location
    const { buffer } = this.memory
    simdOfBuffer.set(buffer, this.#simd)
    return new Float32Array(buffer, location.byteOffset, location.length)
  }
}

/** Replaces the arena if WebAssembly lacks memory or SIMD: each vector has a SharedArrayBuffer of its own. */
const nowhere: Arena = {
  memory: undefined,
  floats: sharedFloats,
  locate: vector => vector,
  at(location) {
    if (location instanceof Float32Array) return location
    throw new RangeError('Expected a vector: there is no arena in this thread')
  },
}
