import { join } from 'node:path'
import * as z from 'zod'
import { StoredRows } from '../../compute/weights/row-order.ts'
import type { StoredTensor } from '../../compute/weights/stored-tensor.ts'
import { freeBytes, rawBytes } from '../../core/bytes/raw-bytes.ts'
import { joinedFile, type ReadableFile, type Segment } from '../../core/files/readable-file.ts'
import { readOptional } from '../../core/files/stored-json.ts'
import { readAll } from '../huggingface/safetensors-file.ts'
import { invalidModel } from '../invalid-model.ts'

// Runs know a base as one GGUF file, but nearly all bytes of that file already lie in the model's own files. A *view* lists
// where, and so stands for the file without being a copy. It names no paths: its files are numbered, in a folder beside it.
// File 0 holds the header and whatever had to be converted, and the others are clones of a user's files, or links to the Hub's.

export const VIEW_EXTENSION = '.gguf-view'

export const isView = (path: string): boolean => path.endsWith(VIEW_EXTENSION)

const rangeSchema = z.object({
  file: z.int().min(0),
  begin: z.int().min(0),
  length: z.int().min(0),
  /** Set if GGUF has these rows in the `RowOrder` of that name, and the file has them in the model's order. */
  pairs: z.object({ size: z.int().min(1), rowBytes: z.int().min(4).multipleOf(4) }).optional(),
})

/** Some bytes of one of a view's files. The GGUF file is the concatenation of all ranges. */
export type ViewRange = z.output<typeof rangeSchema>

/** A range of a model's file that belongs into a GGUF file. */
export interface SourceRange extends Omit<ViewRange, 'file'> {
  path: string
  /** Throws if these bytes of the range are not acceptable. It sees each byte once, in whole values. */
  check?: ((bytes: Uint8Array) => void) | undefined
}

/** A part of a GGUF file: new bytes, chunks that are each valid until the next, or bytes that a file already has. */
export type GgufPiece = Uint8Array | AsyncIterable<Uint8Array> | SourceRange

export const viewFolder = (view: string): string => `${view}.files`

export const viewFile = (view: string, file: number): string => join(viewFolder(view), String(file))

export const viewFiles = (view: string, ranges: readonly ViewRange[]): string[] =>
  Array.from(new Set(ranges.map(({ file }) => file)), file => viewFile(view, file))

/** @throws MurmurError `CHECKPOINT_INVALID`, `FORMAT_TOO_NEW` */
export async function readView(path: string): Promise<ViewRange[]> {
  const view = await readOptional('view', path, z.object({ ranges: z.array(rangeSchema).min(1) }))
  if (!view) throw invalidModel(path, 'expected a list of where its bytes are')
  return view.ranges
}

type Reader = Pick<ReadableFile, 'read'>

/** Presents a view's ranges as the GGUF file. Each file is opened when it is first read. */
export function viewedGguf(
  path: string,
  ranges: readonly ViewRange[],
  open: (path: string) => Promise<Reader>,
): ReadableFile {
  const openOnce = readers(open)
  return joinedFile(ranges.map(range => segmentOf(openOnce(viewFile(path, range.file)), range, path)))
}

/** Returns a function that gives one reader for each path. A reader opens its file when it is first read. */
export function readers(open: (path: string) => Promise<Reader>): (path: string) => Reader {
  const opened = new Map<string, Reader | Promise<Reader>>()
  return path => ({
    async read(...range) {
      if (!opened.has(path)) opened.set(path, open(path))
      const file = opened.get(path)!
      // Once the file is open, a read begins before this function returns, and so overlaps with the caller's work.
      if (!(file instanceof Promise)) return await file.read(...range)
      opened.set(path, await file)
      return await (await file).read(...range)
    },
  })
}

/** Presents a range of a file in GGUF's order. */
export function segmentOf(file: Reader, { begin, length, pairs }: Omit<ViewRange, 'file'>, path: string): Segment {
  if (!pairs) return { file, begin, length }
  const { size, rowBytes } = pairs
  const headBytes = size * rowBytes
  // Rows move only within their head, so whole heads are read. They are copied as words of four bytes, whatever their format.
  const read: Reader['read'] = async (into, offset, wanted, position) => {
    const skipped = position % headBytes
    const heads = Math.max(1, Math.floor((skipped + wanted) / headBytes))
    const [stored, paired] = [0, 1].map(() => new Float32Array((heads * headBytes) / 4))
    await readAll(file, rawBytes(stored!), begin + position - skipped, path)
    new StoredRows({ kind: 'pairs', size }, [heads * size, rowBytes / 4], stored!).get(0, paired!)
    const bytesRead = Math.min(wanted, heads * headBytes - skipped)
    into.set(rawBytes(paired!).subarray(skipped, skipped + bytesRead), offset)
    for (const words of [stored!, paired!]) freeBytes(rawBytes(words))
    return { bytesRead }
  }
  return { file: { read }, begin: 0, length }
}

/** Relocates a tensor from the GGUF file to the file of the view that holds its bytes. */
export function placeInView(view: string, ranges: readonly ViewRange[], tensor: StoredTensor): StoredTensor {
  let offset = tensor.offset
  for (const { file, begin, length, pairs } of ranges) {
    if (offset < length)
      return {
        ...tensor,
        path: viewFile(view, file),
        offset: begin + offset,
        ...(pairs && { order: { kind: 'same' } }),
      }
    offset -= length
  }
  // Only a tensor without values begins at the end of the file.
  return { ...tensor, path: viewFile(view, 0), offset: 0 }
}
