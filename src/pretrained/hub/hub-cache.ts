import { randomUUID } from 'node:crypto'
import { link, readdir, readFile, readlink, realpath, stat, symlink, writeFile } from 'node:fs/promises'
import { basename, dirname, join, relative, sep } from 'node:path'
import { renameFile } from '../../core/files/replace-file.ts'
import { makeDirectory } from '../../core/files/storage.ts'
import type { FetchInit } from '../model-progress.ts'
import { isCommit, withKind } from './hub-name.ts'
import type { HubFile } from './hub-repository.ts'
import { isIntact } from './verify-file.ts'

/** One repository in huggingface_hub's cache: `blobs/<hash>`, `snapshots/<commit>/<links to blobs>` and `refs/<revision>`. */
export class HubCache {
  readonly #root: string
  readonly #locks: string

  constructor(cache: string, repository: string) {
    const folder = withKind(repository).replaceAll('/', '--')
    this.#root = join(cache, folder)
    this.#locks = join(cache, '.locks', folder)
  }

  snapshot(commit: string): string {
    return join(this.#root, 'snapshots', commit)
  }

  /** The commit that a revision pointed to when it was last downloaded. */
  async commitOf(revision: string): Promise<string | undefined> {
    if (isCommit(revision)) return revision
    // A revision that was never downloaded has no file.
    const commit = (await readFile(join(this.#root, 'refs', revision), 'utf8').catch(() => '')).trim()
    return isCommit(commit) ? commit : undefined
  }

  async setCommit(revision: string, commit: string): Promise<void> {
    if (isCommit(revision) || (await this.commitOf(revision)) === commit) return
    await this.#replace(join(this.#root, 'refs', revision), temporary => writeFile(temporary, commit))
  }

  /** The paths of a commit's files that are here. */
  async files(commit: string): Promise<string[]> {
    const folder = this.snapshot(commit)
    const names = await readdir(folder, { recursive: true }).catch((): string[] => [])
    const sizes = await Promise.all(names.map(name => sizeOf(join(folder, name))))
    return names.filter((_, i) => sizes[i] !== undefined).map(name => name.replaceAll(sep, '/'))
  }

  async has({ commit, path, bytes, hash }: HubFile, signal: AbortSignal): Promise<boolean> {
    const file = join(this.snapshot(commit), path)
    return (await sizeOf(file)) === bytes && (hash === undefined || (await isIntact(file, hash, signal)))
  }

  /**
   * Warns of files that differ from their blob's name, the only checksum without the Hub. Such a file is still used, as
   * it may have been edited on purpose.
   */
  async warnOfDamage(
    commit: string,
    isUsed: (path: string) => boolean,
    { signal, onWarning }: FetchInit,
  ): Promise<void> {
    for (const path of (await this.files(commit)).filter(isUsed)) {
      const file = join(this.snapshot(commit), path)
      // Only the first link names the checksum: the blob may be a link into Python's shared store, which uses Xet's hashes.
      const hash = basename(await readlink(file).catch(() => file))
      if (/^([0-9a-f]{40}|[0-9a-f]{64})$/.test(hash) && !(await isIntact(file, hash, signal)))
        onWarning?.(
          `${file} is damaged or was edited, so results may be wrong: run once with access to the Hub to restore it`,
        )
    }
  }

  /**
   * Creates the folders for a download. Python locks with flock, which Node lacks, so lock and partial file have names of our own:
   * at worst both programs download the same blob, and each renames a whole one into place.
   */
  async prepare(hash: string): Promise<{ blob: string; partial: string; lock: string }> {
    const blob = join(this.#root, 'blobs', hash)
    await makeDirectory(dirname(blob))
    await makeDirectory(this.#locks)
    return { blob, partial: `${blob}.murmur.incomplete`, lock: join(this.#locks, `${hash}.murmur`) }
  }

  /** Adds a blob to a snapshot. Windows allows most users only hard links, and exFAT has no links at all. */
  async add({ commit, path }: HubFile, blob: string): Promise<void> {
    const target = join(this.snapshot(commit), path)
    await this.#replace(target, temporary =>
      symlink(relative(dirname(target), blob), temporary)
        .catch(async () => link(await realpath(blob), temporary))
        .catch(() => renameFile(blob, temporary)),
    )
  }

  /**
   * Writes a file atomically, since several processes may write the same path at once, and list its folder meanwhile.
   */
  async #replace(path: string, write: (temporary: string) => Promise<void>): Promise<void> {
    const temporary = join(this.#root, `${randomUUID()}.tmp`)
    await makeDirectory(dirname(path))
    await write(temporary)
    await renameFile(temporary, path)
  }
}

/** The repository's name without its owner, if a folder is a snapshot in such a cache. */
export function snapshotName(folder: string): string | undefined {
  return /models--(?:[^\\/]+--)?([^\\/]+)[\\/]snapshots[\\/][0-9a-f]{40}$/.exec(folder)?.[1]
}

/** Returns a file's size, or undefined for what is no file, such as a link whose blob was deleted. */
export async function sizeOf(path: string): Promise<number | undefined> {
  const stats = await stat(path).catch(() => undefined)
  return stats?.isFile() ? stats.size : undefined
}
