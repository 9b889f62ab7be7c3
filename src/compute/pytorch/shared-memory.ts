import type { FileHandle } from 'node:fs/promises'
import { MurmurError } from '../../core/errors.ts'

/** Of a worker's memfd; see python/src/murmur_mesh/_worker/shared_memory.py. */
export interface MemoryAddress {
  path: string
  name: string
}

/** One call moves less than 2 GiB. */
const MOST_BYTES = 2 ** 30

/** Undefined if the worker is out of reach, as in a container of its own, where its path would name another process's file. */
export async function openShared({ path, name }: MemoryAddress): Promise<FileHandle | undefined> {
  const { open, readlink } = process.getBuiltinModule('node:fs/promises')
  try {
    return (await readlink(path)).includes(`memfd:${name}`) ? await open(path, 'r+') : undefined
  } catch {
    return undefined
  }
}

/** Node cannot map a file, so each way takes one copy. */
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
