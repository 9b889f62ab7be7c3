import { existsSync } from 'node:fs'
import { type FileHandle, open, readdir, rm, stat, utimes } from 'node:fs/promises'
import { join } from 'node:path'
import { placeWeights, type WeightsFile } from '../compute/decoder/file-weights.ts'
import type { Network } from '../compute/decoder/network.ts'
import { type CodeBits, quantize } from '../compute/decoder/weight-blocks.ts'
import { Scratch } from '../compute/weights/scratch.ts'
import { freeBytes, rawBytes } from '../core/bytes/raw-bytes.ts'
import { startSha256 } from '../core/bytes/sha256.ts'
import { privateCache } from '../core/files/cache-directory.ts'
import { fileCrc } from '../core/files/file-crc.ts'
import { madeOnce } from '../core/files/made-once.ts'
import { replaceFile } from '../core/files/replace-file.ts'
import { storageError } from '../core/files/storage.ts'
import { systemClock } from '../core/time/clock.ts'
import { fingerprint } from './fingerprint.ts'
import type { FetchInit } from './model-progress.ts'
import { type StreamedModel, tensorReader } from './streamed-model.ts'

/** A version in every cached file's key. Raise it when `placeWeights`, `quantize` or the reading of a model changes. */
const VERSION = 2

/** The limit on the cache. Each checkpoint that is tried leaves a file, so those used longest ago make room. */
const CACHE_BYTES = 16e9

/**
 * Returns the cached file with a model's weights in int8 or int4, as the decoder reads them. They are converted at the
 * first use, tensor by tensor, and again if they do not match the checksum that follows them.
 * @throws MurmurError `STORAGE_FAILED`, `CHECKPOINT_INVALID`; see `madeOnce`
 */
export async function convertedWeights(
  model: StreamedModel,
  network: Network,
  bits: CodeBits,
  { signal, onProgress, onWarning }: FetchInit,
): Promise<WeightsFile> {
  const folder = privateCache('weights')
  const file = { folder, name: `${await keyOf(model)}.int${bits}`, layout: model.memory.layout }
  const path = join(folder, file.name)
  const { bytes: total } = placeWeights(network, bits)
  const task = `converting ${model.name} to int${bits}, once`
  const find = async (): Promise<WeightsFile | undefined> => {
    if (!(await isIntact(path, total, signal))) return undefined
    await utimes(path, new Date(), new Date()).catch(() => {}) // a read-only cache is still of use
    return file
  }
  const write = async (temporary: string): Promise<void> => {
    await evict(folder, CACHE_BYTES - total)
    await using handle = await open(temporary, 'w+')
    let done = 0
    for await (const [offset, bytes] of convert(model, network, bits)) {
      signal.throwIfAborted()
      for (let at = 0; at < bytes.length; ) at += (await handle.write(bytes, at, null, offset + at)).bytesWritten
      done += bytes.length
      freeBytes(bytes)
      onProgress?.({ task, bytes: { done, total } })
    }
    await handle.write(await checksum(handle, total, signal), 0, CHECKSUM_BYTES, total)
    await handle.sync()
  }
  const make = async (): Promise<WeightsFile> => {
    if (existsSync(path)) onWarning?.(`The cached weights ${path} are damaged: converting them again`)
    await replaceFile(path, write).catch((error: unknown) => {
      signal.throwIfAborted()
      throw storageError('write to the cache folder (set XDG_CACHE_HOME to choose another)', folder, error)
    })
    return file
  }
  return await madeOnce(systemClock, { path, find, make, onWaiting: () => onProgress?.({ task }) }, signal)
}

const CHECKSUM_BYTES = 4
/** The bytes that are checked before other tasks get a turn. */
const SLICE = 2 ** 24

async function checksum({ fd }: FileHandle, total: number, signal: AbortSignal): Promise<Buffer> {
  let crc = 0
  for (let at = 0; at < total; at += SLICE) {
    crc = fileCrc(fd, at, Math.min(at + SLICE, total), crc)
    await systemClock.turn()
    signal.throwIfAborted()
  }
  return Buffer.from(Uint32Array.of(crc).buffer)
}

async function isIntact(path: string, total: number, signal: AbortSignal): Promise<boolean> {
  try {
    await using handle = await open(path)
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(CHECKSUM_BYTES), { position: total })
    return bytesRead === CHECKSUM_BYTES && buffer.equals(await checksum(handle, total, signal))
  } catch {
    signal.throwIfAborted()
    // A file that is missing or unreadable is converted again.
    return false
  }
}

async function keyOf({ base, lora = new Map() }: StreamedModel): Promise<string> {
  const hash = startSha256()
  hash.update(Buffer.from(JSON.stringify([VERSION, await fingerprint(base.path), ...lora.keys()])))
  for (const { a, b } of lora.values()) for (const values of [a, b]) hash.update(rawBytes(values))
  return hash.hex()
}

async function* convert(
  model: StreamedModel,
  network: Network,
  wanted: CodeBits,
): AsyncGenerator<[offset: number, bytes: Uint8Array]> {
  const scratch = new Scratch()
  const read = tensorReader(model, scratch)
  const append = (place: { offset: number }, { buffer }: ArrayBufferView): [number, Uint8Array] => {
    place.offset += buffer.byteLength
    return [place.offset - buffer.byteLength, new Uint8Array(buffer)]
  }
  const embedding = { offset: 0 }
  for await (const values of read(network.embeddings.tokens)) yield append(embedding, new Float16Array(values))
  for (const [matrix, { bits, codes, scales }] of placeWeights(network, wanted).matrices) {
    for (const tensor of matrix.tensors) {
      for await (const values of read(tensor)) {
        const blocks = quantize(values, { ...matrix, outputs: values.length / matrix.inputs }, bits)
        yield append(codes, blocks.codes)
        yield append(scales, blocks.scales)
      }
    }
  }
  scratch.release()
}

/** The age below which no file is evicted: another process may be writing it, or be about to open it. */
const IN_USE_MS = 60_000

/** Deletes the files used longest ago, until the others fit into `room` bytes. */
async function evict(folder: string, room: number): Promise<void> {
  const paths = (await readdir(folder)).filter(name => /\.int\d(\..*tmp)?$/.test(name)).map(name => join(folder, name))
  const files = await Promise.all(
    paths.map(path =>
      stat(path).then(
        ({ size, mtimeMs }) => [{ path, size, mtimeMs }],
        // Another process has removed the file meanwhile.
        () => [],
      ),
    ),
  )
  let used = 0
  for (const { path, size, mtimeMs } of files.flat().toSorted((a, b) => b.mtimeMs - a.mtimeMs)) {
    used += size
    // Windows cannot delete an open file, which a later eviction will.
    if (used > room && mtimeMs < Date.now() - IN_USE_MS) await rm(path).catch(() => {})
  }
}
