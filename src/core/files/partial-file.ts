import { constants, type FileHandle, open, statfs } from 'node:fs/promises'
import { dirname } from 'node:path'
import prettyBytes from 'pretty-bytes'
import { MurmurError } from '../errors.ts'
import { hashFile } from './hash-file.ts'
import { storageError } from './storage.ts'

/** The bytes that have arrived so far of something that is being fetched. */
export interface Received {
  /** The number of bytes received, which are contiguous from the beginning. */
  readonly length: number
  append(chunk: Uint8Array): Promise<void>
  clear(): Promise<void>
  /** Computes the SHA-256 of all received bytes. */
  hash(signal: AbortSignal): Promise<string>
}

/** An unfinished download on the disk, from which the next attempt can resume. */
export class PartialFile implements Received, AsyncDisposable {
  readonly #path: string
  readonly #file: FileHandle
  #length: number

  private constructor(path: string, file: FileHandle, length: number) {
    this.#path = path
    this.#file = file
    this.#length = length
  }

  static async open(path: string): Promise<PartialFile> {
    const file = await open(path, constants.O_WRONLY | constants.O_CREAT)
    return new PartialFile(path, file, (await file.stat()).size)
  }

  get length(): number {
    return this.#length
  }

  /** @throws MurmurError `STORAGE_FAILED` */
  async append(chunk: Uint8Array): Promise<void> {
    try {
      // Writes name their position, so that a second process that fetches the same file does no harm.
      for (let at = 0; at < chunk.length; )
        at += (await this.#file.write(chunk, at, null, this.#length + at)).bytesWritten
    } catch (error) {
      throw storageError('write the model to', this.#path, error)
    }
    this.#length += chunk.length
  }

  async clear(): Promise<void> {
    await this.#file.truncate()
    this.#length = 0
  }

  async hash(signal: AbortSignal): Promise<string> {
    return await hashFile(this.#path, signal)
  }

  async sync(): Promise<void> {
    await this.#file.sync()
  }

  /** Checks that the disk has room for a file of this size. Call it before downloading a large file. */
  async requireRoom(bytes: number, variable?: string): Promise<void> {
    await requireRoom(this.#path, bytes - this.#length, variable)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#file.close()
  }
}

/**
 * Checks that a file's folder has room for so many more bytes.
 * @param variable the environment variable that moves the folder
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function requireRoom(path: string, needed: number, variable = 'XDG_CACHE_HOME'): Promise<void> {
  const { bavail, bsize } = await statfs(dirname(path))
  const free = bavail * bsize
  if (needed <= free) return
  throw new MurmurError({
    code: 'STORAGE_FAILED',
    message: `The model needs ${prettyBytes(needed)} more in ${dirname(path)}, and ${prettyBytes(free)} are free: free some space, or set ${variable} to a folder on another disk`,
    details: { path, needed, free },
  })
}
