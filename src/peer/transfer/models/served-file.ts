import { open } from 'node:fs/promises'
import type { ReadableFile } from '../../../core/files/readable-file.ts'
import { readAll } from '../../../pretrained/huggingface/safetensors-file.ts'
import type { ServedFile } from './serve-models.ts'

/** The number of bytes read at a time. */
const CHUNK = 256 * 1024

type Select = (file: ReadableFile) => ReadableFile

/**
 * Returns a model's file for `serveModels`, which is read from disk as it is sent.
 * @param select picks the bytes of the file to serve. @default all
 */
export const servedFile = (path: string, bytes: number, select: Select = file => file): ServedFile => ({
  bytes,
  async *read(begin, end) {
    for (let at = begin; at < end; at += CHUNK) yield await readChunk(path, select, at, Math.min(CHUNK, end - at))
  },
})

/** Opens the file for one chunk only, so that a transfer that breaks off leaves nothing open. */
async function readChunk(path: string, select: Select, position: number, length: number): Promise<Uint8Array> {
  await using file = await open(path, 'r')
  const chunk = new Uint8Array(length)
  await readAll(select(file), chunk, position, path)
  return chunk
}
