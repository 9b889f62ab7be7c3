import { type FileHandle, open } from 'node:fs/promises'
import { replaceFile } from '../../core/replace-file.ts'
import { storageError } from '../../core/storage.ts'
import { padding } from './header-bytes.ts'
import type { PlannedGguf, PlannedTensor } from './plan-gguf.ts'

/** Values converted at a time, about. */
const CHUNK = 1 << 20

/** Writes a GGUF file whole, or not at all. @throws MurmurError `STORAGE_FAILED`; the signal's reason */
export async function writeGguf(path: string, { header, tensors }: PlannedGguf, signal: AbortSignal): Promise<void> {
  const write = async (temporary: string) => {
    const file = await open(temporary, 'w')
    try {
      await file.writeFile(header)
      for (const tensor of tensors) await writeTensor(file, tensor, signal)
      await file.sync()
    } finally {
      await file.close()
    }
  }
  await replaceFile(path, write).catch((error: unknown) => {
    throw storageError('write', path, error)
  })
}

async function writeTensor(file: FileHandle, { rows, format, bytes, load }: PlannedTensor, signal: AbortSignal) {
  await load?.()
  const atOnce = Math.min(rows.rows, Math.ceil(CHUNK / rows.columns))
  const values = new Float32Array(atOnce * rows.columns)
  const blocks = new Uint8Array((values.length / format.values) * format.bytes)
  for (let first = 0; first < rows.rows; first += atOnce) {
    signal.throwIfAborted()
    const count = Math.min(atOnce, rows.rows - first)
    const some = values.subarray(0, count * rows.columns)
    rows.get(first, some)
    format.encode!(some, new DataView(blocks.buffer))
    await file.writeFile(blocks.subarray(0, (some.length / format.values) * format.bytes))
  }
  await file.writeFile(padding(bytes))
}
