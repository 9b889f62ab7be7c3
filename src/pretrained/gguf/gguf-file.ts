import { open, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { StoredTensor } from '../../compute/weights/stored-tensor.ts'
import { startSha256 } from '../../core/bytes/sha256.ts'
import type { ReadableFile } from '../../core/files/readable-file.ts'
import { rememberedHash } from '../../core/files/remembered-hash.ts'
import { isErrno, storageError } from '../../core/files/storage.ts'
import { readAll } from '../huggingface/safetensors-file.ts'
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
import { isSplit, mergedGguf } from './split-gguf.ts'

const CHUNK = 1 << 20

/**
 * Lets a task read a GGUF model as one file. `path` may also be any file of a split model, or an index of shards.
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
    if (!path.endsWith(INDEX_EXTENSION)) return await task(await mergedGguf(path, openPiece))
    return await task(shardedGguf(await readIndex(path), shard => openPiece(shardPath(path, shard))))
  } catch (error) {
    throw storageError('read the model', path, error)
  }
}

export const readIndex = async (path: string): Promise<GgufShard[]> => parseIndex(await readFile(path, 'utf8'), path)

export const shardPath = (index: string, { sha256 }: GgufShard): string =>
  join(dirname(index), sha256 + SHARD_EXTENSION)

/**
 * Relocates tensors from the whole file to the files of their shards, if `path` is an index of shards.
 * @throws MurmurError `CHECKPOINT_INVALID`
 */
export async function inShards(
  path: string,
  tensors: Readonly<Record<string, StoredTensor>>,
): Promise<Readonly<Record<string, StoredTensor>>> {
  if (!path.endsWith(INDEX_EXTENSION)) return tensors
  const shards = await readIndex(path)
  const placed = Object.entries(tensors).map(([name, tensor]) => {
    const place = placeInShards(shards, tensor.offset)
    if (!place) throw invalidModel(path, `no shard holds ${name}`)
    return [name, { ...tensor, path: shardPath(path, place.shard), offset: place.offset }]
  })
  return Object.fromEntries(placed)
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

/** Returns the hash and size by which runs and peers know a GGUF model. */
export async function hashGguf(path: string, signal?: AbortSignal): Promise<{ sha256: string; bytes: number }> {
  const isOneFile = !isSplit(path) && !path.endsWith(INDEX_EXTENSION)
  return await withGgufFile(path, async file => ({
    sha256: await (isOneFile ? rememberedHash(path, signal) : hashOf(file, path, signal)),
    bytes: (await file.stat()).size,
  }))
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
