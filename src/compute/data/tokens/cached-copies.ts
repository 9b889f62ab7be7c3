import { readdir, realpath, stat } from 'node:fs/promises'
import { join, matchesGlob, resolve, sep } from 'node:path'
import { expandHome } from '../../../core/files/home-directory.ts'
import { isErrno, storageError } from '../../../core/files/storage.ts'
import { readTokenSources } from './token-file.ts'

/** A file of the token cache, from which its sources' text can be read back. */
export interface CachedCopy {
  path: string
  bytes: number
  /** When the copy was last used, in ISO 8601. */
  lastUsed: string
  /** The files whose text the copy holds. Null if it does not say, as when it is unfinished or damaged. */
  sources: string[] | null
}

/**
 * Lists the cached copies of some files. Copies of unknown sources may be theirs, so they are included.
 * @param of files, folders and globs, which need no longer exist; an empty list selects all copies
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function cachedCopies(directory: string, of: readonly string[]): Promise<CachedCopy[]> {
  const failed = (error: unknown): undefined => {
    if (!isErrno(error, 'ENOENT')) throw storageError('read the cache', directory, error)
  }
  const asked = await withTargets(of.map(path => resolve(expandHome(path))))
  const isAsked = (source: string): boolean =>
    asked.some(path => (source + sep).startsWith(join(path, sep)) || matchesGlob(source, path))
  const copies: CachedCopy[] = []
  for (const name of (await readdir(directory).catch(failed)) ?? []) {
    const copy = /\.(tokens|partial)$/.test(name) && (await describe(join(directory, name)).catch(failed))
    if (copy && (of.length === 0 || !copy.sources || (await withTargets(copy.sources)).some(isAsked))) copies.push(copy)
  }
  return copies.sort((a, b) => b.lastUsed.localeCompare(a.lastUsed))
}

async function describe(path: string): Promise<CachedCopy> {
  const { size, mtime } = await stat(path)
  return { path, bytes: size, lastUsed: mtime.toISOString(), sources: readTokenSources(path) ?? null }
}

/** Adds the targets of links to some paths, because a file may have been named through a link. */
const withTargets = async (paths: readonly string[]): Promise<string[]> =>
  paths.concat(await Promise.all(paths.map(path => realpath(path).catch(() => path))))
