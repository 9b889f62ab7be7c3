import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { readFile, realpath, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { cacheDirectory } from '../../core/cache-directory.ts'
import { hashFile } from '../../core/hash-file.ts'
import { sha256Of } from '../../core/sha256.ts'
import { makeDirectory } from '../../core/storage.ts'

/** @param hash as the Hub gives it: SHA-256 for a large file, and Git's blob id for a small one */
export async function matchesHash(path: string, hash: string, signal: AbortSignal): Promise<boolean> {
  if (hash.length === 64) return (await hashFile(path, signal)) === hash
  const gitBlob = createHash('sha1').update(`blob ${(await stat(path)).size}\0`)
  for await (const chunk of createReadStream(path)) gitBlob.update(chunk)
  return gitBlob.digest('hex') === hash
}

/** The same for a cached file, which is read only if it has been written to since it last matched. */
export async function isIntact(path: string, hash: string, signal: AbortSignal): Promise<boolean> {
  const { note, text } = await noteOn(path, hash)
  if ((await readFile(note, 'utf8').catch(() => '')) === text) return true
  if (!(await matchesHash(path, hash, signal))) return false
  await noteIntact(path, hash)
  return true
}

export async function noteIntact(path: string, hash: string): Promise<void> {
  const { note, text } = await noteOn(path, hash)
  await makeDirectory(dirname(note))
    .then(() => writeFile(note, text))
    .catch(() => {}) // it is read again next time
}

/** In our own cache, because a cluster's models are often read-only. */
async function noteOn(path: string, hash: string): Promise<{ note: string; text: string }> {
  const { size, mtimeMs, ctimeMs } = await stat(path)
  const note = join(cacheDirectory(process.env), 'verified', sha256Of(await realpath(path)))
  return { note, text: `${hash} ${size} ${mtimeMs} ${ctimeMs}\n` }
}
