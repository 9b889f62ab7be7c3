import { loopsIn, PAGE, reserveMemory, type SharedMemory } from '../../../core/simd/loops.ts'

/** The largest workspace, in bytes, with which addresses stay positive as 32-bit integers. */
const MOST_BYTES = 2 ** 31

/** The shared workspace. The reference is weak, so that the memory is freed after the last session. */
let current: WeakRef<SharedMemory> | undefined

/**
 * The memory that all fused sessions of this thread share, with at least so many bytes. A run is not interrupted, and keeps nothing there
 * for the next one.
 * @returns undefined if WebAssembly lacks memory or SIMD
 */
export function workspaceOf(bytes: number): SharedMemory | undefined {
  const memory = bytes <= MOST_BYTES ? (current?.deref() ?? createWorkspace()) : undefined
  if (!memory) return undefined
  try {
    memory.grow(Math.max(0, Math.ceil((bytes - memory.buffer.byteLength) / PAGE)))
    return memory
  } catch {
    // The memory cannot grow that far, which callers treat like having no workspace.
    return undefined
  }
}

function createWorkspace(): SharedMemory | undefined {
  const memory = reserveMemory()
  if (!memory || !loopsIn(memory)) return undefined
  current = new WeakRef(memory)
  return memory
}
