import { open } from 'node:fs/promises'
import type { ReadableFile } from '../../../core/readable-file.ts'
import { readAll } from '../../../pretrained/huggingface/safetensors-file.ts'
import type { ServedFile } from './serve-models.ts'

/** Bytes read at a time. */
const CHUNK = 256 * 1024

type Select = (file: ReadableFile) => ReadableFile

/** A model's file on the disk, read as it is sent. @param select a part of it. @default all */
export const servedFile = (path: string, bytes: number, select: Select = file => file): ServedFile => ({
  bytes,
  async *read(begin, end) {
    for (let at = begin; at < end; at += CHUNK) yield await readChunk(path, select, at, Math.min(CHUNK, end - at))
  },
})

/** The file is closed whenever somebody waits: a transfer that breaks off leaves nothing open. */
async function readChunk(path: string, select: Select, position: number, length: number): Promise<Uint8Array> {
  const file = await open(path, 'r')
  try {
    const chunk = new Uint8Array(length)
    await readAll(select(file), chunk, position, path)
    return chunk
  } finally {
    await file.close()
  }
}
