import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { hashFile } from '../../core/files/hash-file.ts'
import { rememberedHash, rememberHash } from '../../core/files/remembered-hash.ts'

/** Whether a file has a hash. @param hash the Hub's: SHA-256 for a large file, and Git's blob id for a small one */
export async function matchesHash(path: string, hash: string, signal: AbortSignal): Promise<boolean> {
  if (hash.length === 64) return (await hashFile(path, signal)) === hash
  const gitBlob = createHash('sha1').update(`blob ${(await stat(path)).size}\0`)
  for await (const chunk of createReadStream(path)) gitBlob.update(chunk)
  return gitBlob.digest('hex') === hash
}

/** Whether a cached file has its hash. A large one is read only if it has changed. */
export async function isIntact(path: string, hash: string, signal: AbortSignal): Promise<boolean> {
  return hash.length === 64 ? (await rememberedHash(path, signal)) === hash : await matchesHash(path, hash, signal)
}

export async function noteIntact(path: string, hash: string): Promise<void> {
  if (hash.length === 64) await rememberHash(path, hash)
}
