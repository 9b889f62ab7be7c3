import { constants, copyFile, lstat, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { isErrorCode } from '../../core/errors.ts'
import { privateCache } from '../../core/files/cache-directory.ts'
import { linkFile } from '../../core/files/link-file.ts'
import { madeOnce } from '../../core/files/made-once.ts'
import { knownHash, rememberedHash, rememberHash } from '../../core/files/remembered-hash.ts'
import { renameFile, replaceFile } from '../../core/files/replace-file.ts'
import { failedTo } from '../../core/files/storage.ts'
import { type Clock, systemClock } from '../../core/time/clock.ts'
import { hashGguf } from '../../pretrained/gguf/gguf-file.ts'
import { INDEX_EXTENSION, SHARD_EXTENSION } from '../../pretrained/gguf/gguf-shards.ts'
import { VIEW_EXTENSION } from '../../pretrained/gguf/gguf-view.ts'
import type { WrittenPieces } from '../../pretrained/gguf/write-pieces.ts'
import { invalidModel } from '../../pretrained/invalid-model.ts'
import { MODELS_FOLDER } from '../../pretrained/linked-models.ts'
import type { FetchInit } from '../../pretrained/model-progress.ts'
import type { ModelFile } from '../specification/model-file-settings.ts'
import { removeView, storeView } from './store-view.ts'

/** The hash and size that identify a file's content. */
export type FileContent = Pick<ModelFile, 'sha256' | 'bytes'>

/** How a missing file is made. */
export interface MakeFile {
  /** Writes and verifies the file at this path, where an earlier attempt may have left its beginning. */
  make(partial: string): Promise<void>
  /** Called again and again while another process makes it. */
  onWaiting?(process: number | undefined): void
}

export interface ModelCacheInit {
  extension?: string
  /**
   * The bytes from which a user's model is linked to. A smaller one is copied, which takes a moment and is safe from
   * every change. @default 64 MiB
   */
  leastLinked?: number
}

/**
 * Stores model files under their hashes, once for all runs of this machine. A fetched model is a plain file. The user's
 * own is a link to its GGUF file, or a view of its folder.
 */
export class ModelCache {
  readonly leastLinked: number
  readonly #directory: string
  readonly #clock: Clock
  readonly #extension: string

  constructor(
    directory = privateCache(MODELS_FOLDER),
    clock: Clock = systemClock,
    { extension = '.gguf', leastLinked = 2 ** 26 }: ModelCacheInit = {},
  ) {
    this.leastLinked = leastLinked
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

  /** Whether the cache has this model only by links to the user's files, which may have changed. */
  async isLinked({ sha256 }: FileContent): Promise<boolean> {
    // What cannot be looked at counts as absent.
    const [file, view] = await Promise.all(
      [this.#pathOf(sha256), this.#viewOf(sha256)].map(path => lstat(path).catch(() => undefined)),
    )
    return file ? file.isSymbolicLink() || file.nlink > 1 : view !== undefined
  }

  /**
   * Brings a single file of this user into the cache.
   * @throws MurmurError `STORAGE_FAILED`, `TIMED_OUT`; `CHECKPOINT_INVALID` if it does not have this hash any more
   */
  async add(file: string, sha256: string, init: FetchInit): Promise<void> {
    const path = this.#pathOf(sha256)
    await this.#store(sha256, file, init, async () => {
      const isSmall = (await stat(file)).size < this.leastLinked
      let isSymbolic = false
      let isKnown = false
      // A link must never have the name of an unfinished download, to which the next attempt would write.
      await replaceFile(path, async temporary => {
        if (isSmall) await copyFile(file, temporary, constants.COPYFILE_FICLONE)
        else isSymbolic = await linkFile(file, temporary)
        // Renaming a hard link changes the source's ctime once more, so its hash is looked up before.
        isKnown = (await knownHash(file)) === sha256
      })
      if (isKnown) for (const name of [file, path]) await rememberHash(name, sha256)
      await rm(`${path}.partial`, { force: true })
      return isSymbolic
    })
  }

  /**
   * Moves pieces that were written inside the cache to their place, unless the cache has their content already.
   * @throws MurmurError see `add`
   */
  async adopt(written: WrittenPieces, init: FetchInit): Promise<void> {
    const { sha256, sources } = written
    await this.#store(sha256, dirname(sources[0] ?? written.path), init, async () => {
      if (sources.length === 0) {
        await this.#place(written.path, sha256)
        return false
      }
      await rm(this.#pathOf(sha256), { force: true })
      return await storeView(this.#viewOf(sha256), written)
    })
  }

  /** @param store puts the content in place, and tells whether only symbolic links lead to it */
  async #store(sha256: string, source: string, init: FetchInit, store: () => Promise<boolean>): Promise<void> {
    const path = this.#pathOf(sha256)
    const find = (): Promise<string | undefined> => this.find({ sha256, bytes: 0 }, init.signal)
    const make = async (): Promise<string> => {
      if (await store().catch(failedTo('write the model', path)))
        init.onWarning?.(
          `The cache ${this.#directory} can hold no hard link to ${source}: leave that in place and unchanged while runs need it`,
        )
      const found = await find()
      if (found) return found
      throw invalidModel(source, 'it changed while it was being read: start again')
    }
    await madeOnce(this.#clock, { path, find, make }, init.signal)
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
