import { open } from 'node:fs/promises'
import type { BlockFormat } from '../../compute/weights/block-formats.ts'
import type { StoredRows } from '../../compute/weights/row-order.ts'
import { freeBytes, rawBytes } from '../../core/bytes/raw-bytes.ts'
import { replaceFile } from '../../core/files/replace-file.ts'
import { failedTo } from '../../core/files/storage.ts'
import type { StagedFiles } from '../staged-files.ts'
import { padding } from './header-bytes.ts'
import type { PlannedGguf, PlannedTensor } from './plan-gguf.ts'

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
    for (const tensor of tensors) {
      for await (const chunk of encodedTensor(tensor, signal)) await file.writeFile(chunk)
      await file.writeFile(padding(tensor.bytes))
    }
    await file.sync()
  }
  await (staged ? staged.write(path, write) : replaceFile(path, write)).catch(failedTo('write', path))
}

/** Yields a tensor's bytes in chunks, each of which is overwritten by the next. */
export async function* encodedTensor(
  { pieces, format }: PlannedTensor,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  for await (const rows of pieces()) yield* encodedRows(rows, format, signal)
}

function* encodedRows(rows: StoredRows, format: BlockFormat, signal: AbortSignal): Generator<Uint8Array> {
  const atOnce = Math.min(rows.rows, Math.ceil(CHUNK / rows.columns))
  const values = new Float32Array(atOnce * rows.columns)
  const blocks = new Uint8Array((values.length / format.values) * format.bytes)
  for (let first = 0; first < rows.rows; first += atOnce) {
    signal.throwIfAborted()
    const count = Math.min(atOnce, rows.rows - first)
    const some = values.subarray(0, count * rows.columns)
    rows.get(first, some)
    format.encode!(some, new DataView(blocks.buffer))
    yield blocks.subarray(0, (some.length / format.values) * format.bytes)
  }
  for (const buffer of [blocks, rawBytes(values)]) freeBytes(buffer)
}
