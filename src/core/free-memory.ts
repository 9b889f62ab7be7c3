import { totalmem } from 'node:os'

/** Bytes that this process could take. */
export const freeMemory = (): number => Math.min(process.availableMemory(), memoryLimit())

/** Bytes available to this process and all others in its container, or on its machine. */
export function memoryLimit(): number {
  const constrained = process.constrainedMemory()
  // A container without a limit reports one that is larger than any machine's memory.
  return constrained > 0 && constrained < totalmem() ? constrained : totalmem()
}
