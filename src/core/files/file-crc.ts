import { readSync } from 'node:fs'
import { crc32 } from 'node:zlib'

const CHUNK = 256 * 1024

/** The CRC-32 of an open file's bytes from `start` to `end`, continuing from `crc`. Unlike a hash, it is cheap enough for every use. */
export function fileCrc(descriptor: number, start: number, end: number, crc = 0): number {
  const chunk = Buffer.allocUnsafe(CHUNK)
  let sum = crc
  for (let at = start; at < end; ) {
    const count = readSync(descriptor, chunk, 0, Math.min(CHUNK, end - at), at)
    if (count === 0) break
    sum = crc32(chunk.subarray(0, count), sum)
    at += count
  }
  return sum
}
