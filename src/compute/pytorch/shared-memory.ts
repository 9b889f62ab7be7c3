import type { FileHandle } from 'node:fs/promises'
import { MurmurError } from '../../core/errors.ts'

/**
 * Where to find the memory that a Python worker shares, a memfd; see python/src/murmur_mesh/_base/shared_memory.py.
 */
export interface MemoryAddress {
  path: string
  name: string
}

/** The most bytes in one read or write, which can move less than 2 GiB. */
const MOST_BYTES = 2 ** 30

/**
 * Opens a worker's shared memory. Returns undefined if the worker is out of reach, as in a container of its own, where
 * its path would name another process's file. Values then go through the pipes.
 */
export async function openShared({ path, name }: MemoryAddress): Promise<FileHandle | undefined> {
  const { open, readlink } = process.getBuiltinModule('node:fs/promises')
  try {
    return (await readlink(path)).includes(`memfd:${name}`) ? await open(path, 'r+') : undefined
  } catch {
    // Shared memory only saves time: without it, the pipes carry the values.
    return undefined
  }
}

/** Writes bytes to the start of the shared memory. Node cannot map a file, so each direction takes one copy. */
export async function writeShared(memory: FileHandle, bytes: Uint8Array): Promise<void> {
  for (let at = 0; at < bytes.length; )
    at += (await memory.write(bytes, at, Math.min(bytes.length - at, MOST_BYTES), at)).bytesWritten
}

export async function readShared(memory: FileHandle, into: Uint8Array, position: number): Promise<void> {
  for (let at = 0; at < into.length; ) {
    const { bytesRead } = await memory.read(into, at, Math.min(into.length - at, MOST_BYTES), position + at)
    if (bytesRead === 0) throw new MurmurError({ code: 'BACKEND_UNAVAILABLE', message: "PyTorch's reply is cut short" })
    at += bytesRead
  }
}
