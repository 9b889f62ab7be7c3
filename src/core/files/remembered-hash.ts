import { readFile, realpath, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { sha256Of } from '../bytes/sha256.ts'
import { systemClock } from '../time/clock.ts'
import { cacheDirectory } from './cache-directory.ts'
import { hashFile } from './hash-file.ts'
import { makeDirectory } from './storage.ts'

/** A smaller file is hashed about as fast as its remembered hash is read. */
const LEAST_BYTES = 2 ** 20

/** Milliseconds within which two writes may get the same time, where a file system counts in seconds and where it is finer. */
const TICK = { coarse: 2000, fine: 20 }

/**
 * A local file's SHA-256, which is computed again only if its inode, size or times have changed. No program can set the time of the last
 * change back. Bytes that arrive from a peer are checked with `hashFile` instead.
 */
export async function rememberedHash(path: string, signal?: AbortSignal): Promise<string> {
  const note = await noteOn(path)
  if (!note) return await hashFile(path, signal)
  // Without a readable note, the file is simply hashed again.
  const text = await readFile(note.path, 'utf8').catch(() => '')
  if (text.slice(64) === note.stamp) return text.slice(0, 64)
  const hash = await hashFile(path, signal)
  // A write during the hash changes the stamp, so this note then never matches.
  if (note.isSettled) await write(note, hash)
  return hash
}

/** Stores the hash of a file that this process has just verified and moved into place. */
export async function rememberHash(path: string, sha256: string): Promise<void> {
  const note = await noteOn(path)
  if (note) await write(note, sha256)
}

interface Note {
  path: string
  stamp: string
  /** Whether any further write would change the stamp. */
  isSettled: boolean
}

/**
 * Locates the note that holds a file's hash; undefined if this file gets none. Notes lie in the user's cache, because a
 * cluster's models are often read-only.
 */
async function noteOn(file: string): Promise<Note | undefined> {
  try {
    const { ino, size, mtimeNs, ctimeNs, ctimeMs } = await stat(file, { bigint: true })
    if (size < LEAST_BYTES) return undefined
    return {
      path: join(cacheDirectory(process.env), 'verified', `${sha256Of(await realpath(file))}.sha256`),
      stamp: ` ${ino} ${size} ${mtimeNs} ${ctimeNs}\n`,
      isSettled: systemClock.date() - Number(ctimeMs) > (ctimeNs % 10n ** 9n === 0n ? TICK.coarse : TICK.fine),
    }
  } catch {
    return undefined // reading the file reports what is wrong with it
  }
}

async function write({ path, stamp }: Note, hash: string): Promise<void> {
  await makeDirectory(dirname(path))
    .then(() => writeFile(path, hash + stamp))
    .catch(() => {}) // the file is hashed again next time
}
