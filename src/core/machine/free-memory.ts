import { totalmem } from 'node:os'
import { linuxFreeMemory } from './linux-memory.ts'

/** Bytes that this process could take. */
export const freeMemory = (): number => Math.min(linuxFreeMemory() ?? process.availableMemory(), memoryLimit())

/** Bytes beyond which work is refused. macOS and Windows compress and page out other programs to make room. */
export const obtainableMemory = (): number => (process.platform === 'linux' ? freeMemory() : totalmem())

/** Bytes available to this process and all others in its container, or on its machine. */
export function memoryLimit(): number {
  const constrained = process.constrainedMemory()
  // A container without a limit reports one that is larger than any machine's memory.
  return constrained > 0 && constrained < totalmem() ? constrained : totalmem()
}
