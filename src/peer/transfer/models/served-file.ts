import type { ReadableFile } from '../../../core/files/readable-file.ts'
import { withGgufFile } from '../../../pretrained/gguf/gguf-file.ts'
import { isView } from '../../../pretrained/gguf/gguf-view.ts'
import { readAll } from '../../../pretrained/huggingface/safetensors-file.ts'
import { withFile } from '../../../pretrained/huggingface/weight-files.ts'
import { PIECE } from './model-protocol.ts'
import type { ServedFile } from './serve-models.ts'

/** The number of bytes sent at a time. */
const CHUNK = 256 * 1024

type Select = (file: ReadableFile) => ReadableFile

/**
 * Returns a model's file for `serveModels`, which is read from disk as it is sent.
 * @param select picks the bytes of the file to serve. @default all
 */
export const servedFile = (path: string, bytes: number, select: Select = file => file): ServedFile => ({
  bytes,
  async *read(begin, end) {
    for (let at = begin; at < end; at += PIECE) {
      const piece = await readPiece(path, select, at, Math.min(PIECE, end - at))
      for (let sent = 0; sent < piece.length; sent += CHUNK) yield piece.subarray(sent, sent + CHUNK)
    }
  },
})

/** Opens the file for one piece only, so that a transfer that breaks off leaves nothing open. */
async function readPiece(path: string, select: Select, position: number, length: number): Promise<Uint8Array> {
  const piece = new Uint8Array(length)
  const read = (file: ReadableFile): Promise<void> => readAll(select(file), piece, position, path)
  if (isView(path)) await withGgufFile(path, read)
  else await withFile(path, read)
  return piece
}
