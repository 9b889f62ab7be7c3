import { createReadStream } from 'node:fs'
import { freeBytes } from '../bytes/raw-bytes.ts'
import { startSha256 } from '../bytes/sha256.ts'

/** Bytes read at a time. */
const CHUNK = 1024 * 1024

/** The SHA-256 of a file of any size, in hexadecimal digits. */
export async function hashFile(path: string, signal?: AbortSignal): Promise<string> {
  const hash = startSha256()
  for await (const chunk of createReadStream(path, { highWaterMark: CHUNK })) {
    signal?.throwIfAborted() // the stream's own signal would hide the reason
    hash.update(chunk)
    freeBytes(chunk)
  }
  return hash.hex()
}
