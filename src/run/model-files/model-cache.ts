import { constants, copyFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { privateCache } from '../../core/files/cache-directory.ts'
import { hashFile } from '../../core/files/hash-file.ts'
import { madeOnce } from '../../core/files/made-once.ts'
import { rememberedHash, rememberHash } from '../../core/files/remembered-hash.ts'
import { renameFile } from '../../core/files/replace-file.ts'
import { failedTo, storageError } from '../../core/files/storage.ts'
import { type Clock, systemClock } from '../../core/time/clock.ts'
import { fileChunks, withGgufFile } from '../../pretrained/gguf/gguf-file.ts'
import { INDEX_EXTENSION, SHARD_EXTENSION } from '../../pretrained/gguf/gguf-shards.ts'
import { isSplit } from '../../pretrained/gguf/split-gguf.ts'
import type { ModelFile } from '../specification/model-file-settings.ts'

/** The hash and size that identify a file's content. */
export type FileContent = Pick<ModelFile, 'sha256' | 'bytes'>

/** How a missing file is made. */
export interface MakeFile {
  /** Writes the file to this path, where an earlier attempt may have left its beginning. */
  make(partial: string): Promise<void>
  /** Called again and again while another process makes it. */
  onWaiting?(process: number | undefined): void
}

/** Stores model files under their hashes: one copy of each for all runs of this machine. */
export class ModelCache {
  readonly #directory: string
  readonly #clock: Clock
  readonly #extension: string

  constructor(directory = privateCache('models'), clock: Clock = systemClock, extension = '.gguf') {
    this.#directory = directory
    this.#clock = clock
    this.#extension = extension
  }

  /** The cache of single shards, for models of which this machine holds only some blocks. */
  get shards(): ModelCache {
    return new ModelCache(join(this.#directory, 'shards'), this.#clock, SHARD_EXTENSION)
  }

  get indexes(): ModelCache {
    return new ModelCache(join(this.#directory, 'shards'), this.#clock, INDEX_EXTENSION)
  }

  /** Returns the path of a file with this content; undefined if there is none, or if it was changed. */
  async find({ sha256, bytes }: FileContent, signal?: AbortSignal): Promise<string | undefined> {
    const path = this.#pathOf(sha256)
    // A file that cannot be looked at counts as absent, and is made again.
    const size = await stat(path).then(
      stats => stats.size,
      () => undefined,
    )
    const isWhole =
      size !== undefined && (bytes === 0 || size === bytes) && (await rememberedHash(path, signal)) === sha256
    return isWhole ? path : undefined
  }

  /**
   * Copies a file of this user into the cache. The copy shares its bytes on the disk where the file system can do that.
   * A GGUF model in several files is merged.
   * @throws MurmurError `STORAGE_FAILED`, `TIMED_OUT`; see `obtain`
   */
  async add(file: string, sha256: string, signal: AbortSignal): Promise<void> {
    const merge = (partial: string): Promise<void> =>
      withGgufFile(file, merged =>
        writeFile(partial, fileChunks(merged, file, signal)).catch(failedTo('write the model', partial)),
      )
    const make = (partial: string) =>
      isSplit(file) ? merge(partial) : copyFile(file, partial, constants.COPYFILE_FICLONE)
    await this.obtain({ sha256, bytes: 0 }, { make }, signal)
  }

  /**
   * Finds a file, or has it made. Of several processes that need the same one, one makes it and the others wait.
   * @throws MurmurError `STORAGE_FAILED`, `TIMED_OUT` when the process that makes it is stuck; whatever `make` throws; the signal's reason
   */
  async obtain(content: FileContent, { make, onWaiting }: MakeFile, signal: AbortSignal): Promise<string> {
    const path = this.#pathOf(content.sha256)
    const file = { path, find: () => this.find(content, signal), make: () => writeModel(path, make), onWaiting }
    return await madeOnce(this.#clock, file, signal)
  }

  /** Whether the cache has a file of this hash and size. Unlike `find`, it does not read the file. */
  async has({ sha256, bytes }: FileContent): Promise<boolean> {
    // A file that cannot be looked at counts as absent.
    return (await stat(this.#pathOf(sha256)).catch(() => undefined))?.size === bytes
  }

  /** Moves a file that was written inside the cache to its place. */
  async adopt(file: string, signal: AbortSignal): Promise<FileContent> {
    const content = { sha256: await hashFile(file, signal), bytes: (await stat(file)).size }
    await renameFile(file, this.#pathOf(content.sha256))
    await rememberHash(this.#pathOf(content.sha256), content.sha256)
    return content
  }

  /**
   * Returns the path of a small file with something to remember about a model.
   * @param key any JSON value that identifies the model
   */
  notePath(kind: 'conversions' | 'sources', key: unknown): string {
    return join(this.#directory, kind, sha256Of(JSON.stringify(key)))
  }

  #pathOf(sha256: string): string {
    return join(this.#directory, sha256 + this.#extension)
  }
}

async function writeModel(path: string, make: MakeFile['make']): Promise<string> {
  try {
    await make(`${path}.partial`)
    await renameFile(`${path}.partial`, path)
    return path
  } catch (error) {
    throw storageError('write the model', path, error)
  }
}
