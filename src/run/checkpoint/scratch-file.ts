import { randomUUID } from 'node:crypto'
import { type FileHandle, open, rm, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { failedTo } from '../../core/files/storage.ts'
import { freeMemory } from '../../core/machine/free-memory.ts'
import {
  type LongVector,
  MOST_IN_MEMORY,
  type PagedVector,
  readRange,
  release,
  writeRange,
} from '../../core/vectors/long-vector.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { readAll } from '../../pretrained/huggingface/safetensors-file.ts'
import { writeAll } from './checkpoint-file.ts'

/** Returns the free bytes on a folder's disk, or Infinity where the file system does not say. */
export async function freeDisk(folder: string): Promise<number> {
  try {
    const { bavail, bsize, blocks } = await statfs(folder)
    return blocks > 0 ? bavail * bsize : Infinity
  } catch {
    return Infinity
  }
}

/**
 * Returns a vector of zeros for a temporary copy of a model. A long one is a file in `folder`, the run directory,
 * because /tmp is often memory.
 */
export function scratchVector(folder: string, length: number): LongVector {
  if (length <= MOST_IN_MEMORY) return sharedFloats(length)
  // A full disk must not cost the final mean while memory is free.
  const vector = freeDisk(folder).then(free =>
    free < 8 * length && freeMemory() > 8 * length ? sharedFloats(length) : new ScratchFile(folder, length),
  )
  vector.catch(() => {}) // reported at the first use
  return {
    length,
    read: async (offset, into) => await readRange(await vector, offset, into),
    write: async (offset, values) => await writeRange(await vector, offset, values),
    // A vector that could not be made holds nothing to release.
    release: () => void vector.then(release, () => {}),
  }
}

/** Ignores errors: the file has no name, and its content is not needed any more. */
const close = (file: Promise<FileHandle>): void => void file.then(handle => handle.close()).catch(() => {})

/** Closes the file of a vector that was never released because of an error. */
const abandoned = new FinalizationRegistry(close)

/**
 * A vector in a temporary file. The file has no name once it is open, so not even a killed process leaves it behind.
 */
class ScratchFile implements PagedVector {
  readonly length: number
  readonly #folder: string
  readonly #file: Promise<FileHandle>

  constructor(folder: string, length: number) {
    this.length = length
    this.#folder = folder
    const path = join(folder, `scratch-${randomUUID()}.tmp`)
    this.#file = open(path, 'wx+', 0o600).then(async file => {
      await rm(path)
      await file.truncate(4 * length)
      return file
    })
    this.#file.catch(() => {}) // reported at the first use
    abandoned.register(this, this.#file)
  }

  read(offset: number, into: Float32Array): Promise<void> {
    return this.#use(file => readAll(file, rawBytes(into), 4 * offset, this.#folder))
  }

  write(offset: number, values: Float32Array): Promise<void> {
    return this.#use(file => writeAll(file, rawBytes(values), 4 * offset))
  }

  release(): void {
    close(this.#file)
  }

  async #use(task: (file: FileHandle) => Promise<void>): Promise<void> {
    await this.#file.then(task).catch(failedTo('keep a temporary copy of the model in', this.#folder))
  }
}
