import type { BigIntStats } from 'node:fs'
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
  return await rememberedHashOf(path, [], () => hashFile(path, signal))
}

/** Like `rememberedHash`, for a file that stands for content which lies in other files, its `pieces`. */
export async function rememberedHashOf(
  path: string,
  pieces: readonly string[],
  compute: () => Promise<string>,
): Promise<string> {
  const note = await noteOn(path, pieces)
  const known = await read(note)
  if (known) return known
  const hash = await compute()
  // A write during the hash changes the stamp, so this note then never matches.
  if (note?.isSettled) await write(note, hash)
  return hash
}

/** Returns a file's SHA-256 if that needs no reading. */
export const knownHash = async (path: string): Promise<string | undefined> => await read(await noteOn(path, []))

/** Stores the hash of a file that this process has just verified and moved into place. */
export async function rememberHash(path: string, sha256: string, pieces: readonly string[] = []): Promise<void> {
  const note = await noteOn(path, pieces)
  if (note) await write(note, sha256)
}

/** Returns a text that changes whenever one of the files does. */
export const stampOf = async (files: readonly string[]): Promise<string> => stampFrom(await statsOf(files))

const statsOf = (files: readonly string[]): Promise<BigIntStats[]> =>
  Promise.all(files.map(file => stat(file, { bigint: true })))

const stampFrom = (stats: readonly BigIntStats[]): string =>
  stats.map(({ ino, size, mtimeNs, ctimeNs }) => ` ${ino} ${size} ${mtimeNs} ${ctimeNs}\n`).join('')

const isSettled = ({ ctimeNs, ctimeMs }: BigIntStats): boolean =>
  systemClock.date() - Number(ctimeMs) > (ctimeNs % 10n ** 9n === 0n ? TICK.coarse : TICK.fine)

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
async function noteOn(file: string, pieces: readonly string[]): Promise<Note | undefined> {
  try {
    const stats = await statsOf([file, ...pieces])
    if (stats.every(({ size }) => size < LEAST_BYTES)) return undefined
    return {
      path: join(cacheDirectory(process.env), 'verified', `${sha256Of(await realpath(file))}.sha256`),
      stamp: stampFrom(stats),
      isSettled: stats.every(isSettled),
    }
  } catch {
    return undefined // reading the file reports what is wrong with it
  }
}

async function read(note: Note | undefined): Promise<string | undefined> {
  // Without a readable note, the file is simply hashed again.
  const text = note && (await readFile(note.path, 'utf8').catch(() => ''))
  return text && text.slice(64) === note.stamp ? text.slice(0, 64) : undefined
}

async function write({ path, stamp }: Note, hash: string): Promise<void> {
  await makeDirectory(dirname(path))
    .then(() => writeFile(path, hash + stamp))
    .catch(() => {}) // the file is hashed again next time
}
