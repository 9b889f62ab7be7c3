import { type FileHandle, open } from 'node:fs/promises'
import type { BlockFormat } from '../../compute/weights/block-formats.ts'
import type { StoredRows } from '../../compute/weights/row-order.ts'
import { freeBytes, rawBytes } from '../../core/bytes/raw-bytes.ts'
import { replaceFile } from '../../core/files/replace-file.ts'
import { failedTo } from '../../core/files/storage.ts'
import type { StagedFiles } from '../staged-files.ts'
import { padding } from './header-bytes.ts'
import type { PlannedGguf } from './plan-gguf.ts'

/** The approximate number of values that are converted at a time. */
const CHUNK = 1 << 20

/** Writes a GGUF file whole, or not at all. @throws MurmurError `STORAGE_FAILED`; the signal's reason */
export async function writeGguf(
  path: string,
  { header, tensors }: PlannedGguf,
  signal: AbortSignal,
  staged?: StagedFiles,
): Promise<void> {
  const write = async (temporary: string) => {
    await using file = await open(temporary, 'w')
    await file.writeFile(header)
    for (const { pieces, format, bytes } of tensors) {
      for await (const rows of pieces()) await writeRows(file, rows, format, signal)
      await file.writeFile(padding(bytes))
    }
    await file.sync()
  }
  await (staged ? staged.write(path, write) : replaceFile(path, write)).catch(failedTo('write', path))
}

async function writeRows(file: FileHandle, rows: StoredRows, format: BlockFormat, signal: AbortSignal): Promise<void> {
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
  for (const buffer of [blocks, rawBytes(values)]) freeBytes(buffer)
}
