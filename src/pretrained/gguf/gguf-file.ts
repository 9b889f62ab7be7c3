import { open } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { StoredTensor } from '../../compute/weights/stored-tensor.ts'
import { startSha256 } from '../../core/bytes/sha256.ts'
import { MOST_BYTES, readSmallFile } from '../../core/files/read-small-file.ts'
import type { ReadableFile } from '../../core/files/readable-file.ts'
import { rememberedHash, rememberedHashOf } from '../../core/files/remembered-hash.ts'
import { isErrno, storageError } from '../../core/files/storage.ts'
import { invalidModel } from '../invalid-model.ts'
import { packedWeights } from '../transformers/packed-folder.ts'
import { type GgufFile, readGgufHeader } from './gguf-header.ts'
import {
  cutShards,
  type GgufShard,
  INDEX_EXTENSION,
  parseIndex,
  placeInShards,
  SHARD_EXTENSION,
  shardedGguf,
  shardIn,
} from './gguf-shards.ts'
import { isView, placeInView, readView, viewedGguf, viewFiles } from './gguf-view.ts'
import { isSplit, mergedGguf } from './split-gguf.ts'

const CHUNK = 1 << 22

/**
 * Lets a task read a GGUF model as one file. `path` may also be any file of a split model, an index of shards, or a view.
 * @throws MurmurError `STORAGE_FAILED`, `CHECKPOINT_INVALID`
 */
export async function withGgufFile<T>(path: string, task: (file: GgufFile) => Promise<T>): Promise<T> {
  await using files = new AsyncDisposableStack()
  const openPiece = (part: string): Promise<ReadableFile> =>
    open(part, 'r').then(
      file => files.use(file),
      (error: unknown) => {
        throw part !== path && isErrno(error, 'ENOENT') ? invalidModel(path, `its part ${part} is missing`) : error
      },
    )
  try {
    if (isView(path)) return await task(viewedGguf(path, await readView(path), openPiece))
    if (!path.endsWith(INDEX_EXTENSION)) return await task(await mergedGguf(path, openPiece))
    return await task(shardedGguf(await readIndex(path), shard => openPiece(shardPath(path, shard))))
  } catch (error) {
    throw storageError('read the model', path, error)
  }
}

export const readIndex = async (path: string): Promise<GgufShard[]> =>
  parseIndex(String(await readSmallFile(path, MOST_BYTES.long)), path)

export const shardPath = (index: string, { sha256 }: GgufShard): string =>
  join(dirname(index), sha256 + SHARD_EXTENSION)

/**
 * Relocates tensors from the whole file to the files that hold their bytes, if `path` is an index of shards or a view.
 * @throws MurmurError `CHECKPOINT_INVALID`
 */
export async function inFiles(
  path: string,
  tensors: Readonly<Record<string, StoredTensor>>,
): Promise<Readonly<Record<string, StoredTensor>>> {
  if (isView(path)) {
    const ranges = await readView(path)
    return Object.fromEntries(Object.entries(tensors).map(([name, each]) => [name, placeInView(path, ranges, each)]))
  }
  if (!path.endsWith(INDEX_EXTENSION)) return tensors
  const shards = await readIndex(path)
  const placed = Object.entries(tensors).map(([name, tensor]) => {
    const place = placeInShards(shards, tensor.offset)
    if (!place) throw invalidModel(path, `no shard holds ${name}`)
    return [name, { ...tensor, path: shardPath(path, place.shard), offset: place.offset }]
  })
  return Object.fromEntries(placed)
}

/** Yields a file in chunks, each valid until the next. The next one is read while the caller works on this one. */
export async function* fileChunks(file: ReadableFile, path: string, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
  const { size } = await file.stat()
  const buffers = [0, 1].map(() => new Uint8Array(Math.min(CHUNK, size)))
  const read = (at: number): Promise<Uint8Array> | undefined => {
    if (at === size) return undefined
    const into = buffers.reverse()[0]!
    const chunk = file.read(into, 0, Math.min(into.length, size - at), at).then(({ bytesRead }) => {
      if (bytesRead === 0) throw invalidModel(path, `expected ${size} bytes, found ${at}`)
      return into.subarray(0, bytesRead)
    })
    chunk.catch(() => {}) // the loop below reports a failure, unless the caller has stopped before it
    return chunk
  }
  for (let at = 0, next = read(0); next; ) {
    const chunk: Uint8Array = await next
    signal?.throwIfAborted()
    at += chunk.length
    next = read(at)
    yield chunk
  }
}

/** Whether a path holds all of its GGUF model by itself. */
export const isOneFile = (path: string): boolean => !isSplit(path) && !isView(path) && !path.endsWith(INDEX_EXTENSION)

/** Returns the hash and size by which runs and peers know a GGUF model. */
export async function hashGguf(path: string, signal?: AbortSignal): Promise<{ sha256: string; bytes: number }> {
  return await withGgufFile(path, async file => {
    const { size: bytes } = await file.stat()
    if (isOneFile(path)) return { sha256: await rememberedHash(path, signal), bytes }
    const compute = (): Promise<string> => hashOf(file, path, signal)
    if (!isView(path)) return { sha256: await compute(), bytes }
    return { sha256: await rememberedHashOf(path, viewFiles(path, await readView(path)), compute), bytes }
  })
}

/** Cuts a whole GGUF file into shards and hashes them. Returns the shards, and the content of their index. */
export async function indexGguf(
  path: string,
  signal: AbortSignal,
): Promise<{ shards: GgufShard[]; content: Uint8Array }> {
  return await withGgufFile(path, async file => {
    const shards: GgufShard[] = []
    const [header, { size }] = [await readGgufHeader(file, path), await file.stat()]
    for (const shard of cutShards(header, size, packedWeights(header, path, size)?.outlined))
      shards.push({ ...shard, sha256: await hashOf(shardIn(file, shard), path, signal) })
    return { shards, content: Buffer.from(JSON.stringify(shards)) }
  })
}

async function hashOf(file: ReadableFile, path: string, signal?: AbortSignal): Promise<string> {
  const hash = startSha256()
  for await (const chunk of fileChunks(file, path, signal)) hash.update(chunk)
  return hash.hex()
}
