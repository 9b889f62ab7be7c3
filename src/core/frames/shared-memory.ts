import type { FileHandle } from 'node:fs/promises'

/**
 * Where to find the memory that a Python process shares, a memfd; see python/src/murmur_mesh/_base/shared_memory.py.
 */
export interface MemoryAddress {
  path: string
  name: string
}

/** The most bytes in one read or write, which can move less than 2 GiB. */
const MOST_BYTES = 2 ** 30

/**
 * Opens a process's shared memory. Returns undefined if the process is out of reach, as in a container of its own, where
 * its path would name another process's file. Payloads then travel in their frames.
 */
export async function openShared({ path, name }: MemoryAddress): Promise<FileHandle | undefined> {
  // Node's modules are not imported, because browser peers bundle the trainer too.
  const { open, readlink } = process.getBuiltinModule('node:fs/promises')
  try {
    return (await readlink(path)).includes(`memfd:${name}`) ? await open(path, 'r+') : undefined
  } catch {
    // Shared memory only saves time: without it, the stream carries the payloads.
    return undefined
  }
}

/**
 * Copies bytes to or from the shared memory, which grows with a write. Node cannot map a file, so each direction takes
 * one copy. It blocks, because that takes a few milliseconds, so waking another thread would not pay.
 * @returns false if the memory ends before the bytes do
 */
export function copyShared({ fd }: FileHandle, way: 'read' | 'write', bytes: Uint8Array, position: number): boolean {
  const copy: (fd: number, bytes: Uint8Array, offset: number, length: number, position: number) => number =
    process.getBuiltinModule('node:fs')[`${way}Sync`]
  for (let at = 0, count = 0; at < bytes.length; at += count) {
    count = copy(fd, bytes, at, Math.min(bytes.length - at, MOST_BYTES), position + at)
    if (count === 0) return false
  }
  return true
}
