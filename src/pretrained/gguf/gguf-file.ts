import { open } from 'node:fs/promises'
import type { ReadableFile } from '../../core/readable-file.ts'
import { startSha256 } from '../../core/sha256.ts'
import { isErrno, storageError } from '../../core/storage.ts'
import { readAll } from '../huggingface/safetensors-file.ts'
import { invalidModel } from '../invalid-model.ts'
import { mergedGguf } from './split-gguf.ts'

const CHUNK = 1 << 20

/**
 * Lets a task read a GGUF file. Any part of a split model stands for the whole.
 * @throws MurmurError `STORAGE_FAILED`, `CHECKPOINT_INVALID`
 */
export async function withGgufFile<T>(path: string, task: (file: ReadableFile) => Promise<T>): Promise<T> {
  await using files = new AsyncDisposableStack()
  const openPart = (part: string): Promise<ReadableFile> =>
    open(part, 'r').then(
      file => files.use(file),
      (error: unknown) => {
        throw part !== path && isErrno(error, 'ENOENT') ? invalidModel(path, `its part ${part} is missing`) : error
      },
    )
  try {
    return await task(await mergedGguf(path, openPart))
  } catch (error) {
    throw storageError('read the model', path, error)
  }
}

export async function* fileChunks(file: ReadableFile, path: string, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
  const { size } = await file.stat()
  for (let at = 0; at < size; at += CHUNK) {
    signal?.throwIfAborted()
    const chunk = new Uint8Array(Math.min(CHUNK, size - at))
    await readAll(file, chunk, at, path)
    yield chunk
  }
}

/** The hash and size by which runs and peers know a GGUF model. */
export async function hashGguf(path: string, signal?: AbortSignal): Promise<{ sha256: string; bytes: number }> {
  return await withGgufFile(path, async file => {
    const hash = startSha256()
    for await (const chunk of fileChunks(file, path, signal)) hash.update(chunk)
    return { sha256: hash.hex(), bytes: (await file.stat()).size }
  })
}
