import { readdir, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { isErrorCode } from '../../core/errors.ts'
import { privateCache } from '../../core/files/cache-directory.ts'
import { cloneFile, detachLink, isLink, linkFile } from '../../core/files/link-file.ts'
import { madeOnce } from '../../core/files/made-once.ts'
import { requireRoom } from '../../core/files/partial-file.ts'
import { rememberedHash, rememberHash } from '../../core/files/remembered-hash.ts'
import { renameFile } from '../../core/files/replace-file.ts'
import { failedTo } from '../../core/files/storage.ts'
import { type Clock, systemClock } from '../../core/time/clock.ts'
import { hashGguf } from '../../pretrained/gguf/gguf-file.ts'
import { INDEX_EXTENSION, SHARD_EXTENSION } from '../../pretrained/gguf/gguf-shards.ts'
import { type GgufPiece, VIEW_EXTENSION, viewFolder } from '../../pretrained/gguf/gguf-view.ts'
import { copyPieces, isRange, viewPieces, type WrittenPieces } from '../../pretrained/gguf/write-pieces.ts'
import { invalidModel } from '../../pretrained/invalid-model.ts'
import type { FetchInit } from '../../pretrained/model-progress.ts'
import type { ModelFile } from '../specification/model-file-settings.ts'
import { removeView, storeView } from './store-view.ts'

/** The hash and size that identify a file's content. */
export type FileContent = Pick<ModelFile, 'sha256' | 'bytes'>

export const changedMeanwhile = (source: string): Error =>
  invalidModel(source, 'it changed while it was being read: start again')

/** How a missing file is made. */
export interface MakeFile {
  /** Writes and verifies the file at this path, where an earlier attempt may have left its beginning. */
  make(partial: string): Promise<void>
  /** Called again and again while another process makes it. */
  onWaiting?(process: number | undefined): void
}

export interface StoreInit extends FetchInit {
  /** Whether the model can be fetched again. Only then may the cache link to its files. @default false */
  isFetchable?: boolean
}

export interface ModelCacheInit {
  extension?: string
  /** The bytes from which a model may become a view. Copying a smaller one takes a moment. @default 64 MiB */
  leastViewed?: number
  /** @default the file system's clones */
  clone?: typeof cloneFile
}

/**
 * Stores model files under their hashes, once for all runs of this machine. Each is a plain file, or a view of clones or
 * of links to the Hub's files, so nothing that happens to a user's own files reaches it.
 */
export class ModelCache {
  readonly #leastViewed: number
  readonly #clone: typeof cloneFile
  readonly #directory: string
  readonly #clock: Clock
  readonly #extension: string

  constructor(
    directory = privateCache('models'),
    clock: Clock = systemClock,
    { extension = '.gguf', leastViewed = 2 ** 26, clone = cloneFile }: ModelCacheInit = {},
  ) {
    this.#leastViewed = leastViewed
    this.#clone = clone
    this.#directory = directory
    this.#clock = clock
    this.#extension = extension
  }

  /** The cache of single shards, for models of which this machine holds only some blocks. */
  get shards(): ModelCache {
    return new ModelCache(join(this.#directory, 'shards'), this.#clock, { extension: SHARD_EXTENSION })
  }

  get indexes(): ModelCache {
    return new ModelCache(join(this.#directory, 'shards'), this.#clock, { extension: INDEX_EXTENSION })
  }

  /** Returns the path of a file or view with this content; undefined if there is none, or if it was changed. */
  async find({ sha256, bytes }: FileContent, signal?: AbortSignal): Promise<string | undefined> {
    const path = this.#pathOf(sha256)
    // A file that cannot be looked at counts as absent, and is made again.
    const size = await stat(path).then(
      stats => stats.size,
      () => undefined,
    )
    const isWhole =
      size !== undefined && (bytes === 0 || size === bytes) && (await rememberedHash(path, signal)) === sha256
    return isWhole ? path : await this.#findView({ sha256, bytes }, signal)
  }

  async #findView({ sha256, bytes }: FileContent, signal?: AbortSignal): Promise<string | undefined> {
    const path = this.#viewOf(sha256)
    const found = await hashGguf(path, signal).catch((error: unknown) => {
      // A view that is missing or damaged, or has lost a file, counts as absent.
      if (!isErrorCode(error, 'CHECKPOINT_INVALID') && !isErrorCode(error, 'STORAGE_FAILED')) throw error
    })
    return found?.sha256 === sha256 && (bytes === 0 || found.bytes === bytes) ? path : undefined
  }

  /** Returns the cache's files of this model that are only links to files elsewhere. */
  async links({ sha256 }: FileContent): Promise<string[]> {
    const folder = viewFolder(this.#viewOf(sha256))
    const names = await readdir(folder).catch(() => []) // a plain file has no such folder
    const links: string[] = []
    for (const path of [this.#pathOf(sha256), ...names.map(name => join(folder, name))])
      if (await isLink(path)) links.push(path)
    return links
  }

  /**
   * Turns a model's links into copies at the same paths, which running peers go on reading.
   * @throws MurmurError `STORAGE_FAILED`, `TIMED_OUT`
   */
  async detach(content: FileContent, signal?: AbortSignal): Promise<void> {
    const path = this.#pathOf(content.sha256)
    const find = async (): Promise<string | undefined> => ((await this.links(content)).length === 0 ? path : undefined)
    const make = async (): Promise<string> => {
      for (const link of await this.links(content)) await detachLink(link).catch(failedTo('copy the model to', link))
      return path
    }
    await madeOnce(this.#clock, { path, find, make }, signal)
  }

  /**
   * Writes what the cache needs of a model to a path inside it, for `adopt`.
   * @throws MurmurError `STORAGE_FAILED`; see `hashPieces`
   */
  async write(path: string, pieces: readonly GgufPiece[], { signal, isFetchable }: StoreInit): Promise<WrittenPieces> {
    const ranges = pieces.filter(isRange)
    const bytes = ranges.reduce((sum, { length }) => sum + length, 0)
    if (bytes >= this.#leastViewed && (isFetchable || (await this.#canClone(ranges, path))))
      return await viewPieces(path, pieces, signal)
    await requireRoom(path, bytes)
    return await copyPieces(path, pieces, signal)
  }

  /** Tries to clone each file to a path. Only that tells whether their file systems can. */
  async #canClone(files: readonly { path: string }[], target: string): Promise<boolean> {
    for (const source of new Set(files.map(({ path }) => path))) {
      await rm(target, { force: true })
      if (await this.#clone(source, target).catch(() => true)) return false
    }
    await rm(target)
    return true
  }

  /**
   * Moves pieces that were written inside the cache to their place, unless the cache has their content already.
   * @throws MurmurError `STORAGE_FAILED`, `TIMED_OUT`; `CHECKPOINT_INVALID` if their sources have changed
   */
  async adopt(written: WrittenPieces, { signal, isFetchable }: StoreInit): Promise<void> {
    const { sha256, sources } = written
    const path = this.#pathOf(sha256)
    const find = (): Promise<string | undefined> => this.find(written, signal)
    const make = async (): Promise<string> => {
      for (const stale of [path, `${path}.partial`]) await rm(stale, { force: true })
      if (sources.length === 0) return await this.#place(written.path, sha256)
      await storeView(this.#viewOf(sha256), written, isFetchable ? linkFile : this.#clone)
      const found = await find()
      if (found) return found
      throw changedMeanwhile(dirname(sources[0]!))
    }
    await madeOnce(this.#clock, { path, find, make: () => make().catch(failedTo('write the model', path)) }, signal)
  }

  /**
   * Finds a file, or has it made. Of several processes that need the same one, one makes it and the others wait.
   * @throws MurmurError `STORAGE_FAILED`, `TIMED_OUT` when the process that makes it is stuck; whatever `make` throws; the signal's reason
   */
  async obtain(content: FileContent, { make, onWaiting }: MakeFile, signal: AbortSignal): Promise<string> {
    const path = this.#pathOf(content.sha256)
    const write = async (): Promise<string> => {
      await make(`${path}.partial`)
      return await this.#place(`${path}.partial`, content.sha256)
    }
    const find = (): Promise<string | undefined> => this.find(content, signal)
    const file = { path, find, make: () => write().catch(failedTo('write the model', path)), onWaiting }
    return await madeOnce(this.#clock, file, signal)
  }

  /** Whether the cache has a plain file of this hash and size. Unlike `find`, it does not read the file. */
  async has({ sha256, bytes }: FileContent): Promise<boolean> {
    // A file that cannot be looked at counts as absent.
    return (await stat(this.#pathOf(sha256)).catch(() => undefined))?.size === bytes
  }

  /**
   * Returns the path of a small file with something to remember about a model.
   * @param key any JSON value that identifies the model
   */
  notePath(kind: 'conversions' | 'indexes' | 'sources', key: unknown): string {
    return join(this.#directory, kind, sha256Of(JSON.stringify(key)))
  }

  /** Moves a verified file to its place, where it replaces a view that has lost its sources. */
  async #place(file: string, sha256: string): Promise<string> {
    const path = this.#pathOf(sha256)
    await renameFile(file, path)
    await rememberHash(path, sha256)
    await removeView(this.#viewOf(sha256))
    return path
  }

  #pathOf(sha256: string): string {
    return join(this.#directory, sha256 + this.#extension)
  }

  #viewOf(sha256: string): string {
    return join(this.#directory, sha256 + VIEW_EXTENSION)
  }
}
