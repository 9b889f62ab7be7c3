import { open } from 'node:fs/promises'
import { joinedFile, type ReadableFile, type Segment } from '../../core/files/readable-file.ts'
import { stampOf } from '../../core/files/remembered-hash.ts'
import { readAll } from '../huggingface/safetensors-file.ts'
import { fileChunks, hashOf } from './gguf-file.ts'
import { type GgufPiece, readers, type SourceRange, segmentOf, type ViewRange } from './gguf-view.ts'

/** A GGUF file of which only the new bytes may have been written. */
export interface WrittenPieces {
  sha256: string
  bytes: number
  /** The file that was written. It is the whole GGUF file if there are no `sources`. */
  path: string
  /** The files that hold the other bytes. */
  sources: string[]
  /** The `stampOf` the sources before they were read. */
  stamp: string
  /** The ranges of a view, in which `path` is file 0 and the sources follow. */
  ranges: ViewRange[]
}

const isRange = (piece: GgufPiece): piece is SourceRange => 'path' in piece

/**
 * Writes the pieces of a GGUF file, and hashes the whole. Each range of a source is read once.
 * @param leastLinked the ranges stay in their sources if together they have this many bytes, and are copied otherwise
 * @throws what a piece throws; the errors of `node:fs`; the signal's reason
 */
export async function writePieces(
  path: string,
  pieces: readonly GgufPiece[],
  leastLinked: number,
  signal: AbortSignal,
): Promise<WrittenPieces> {
  await using files = new AsyncDisposableStack()
  const own = files.use(await open(path, 'w+'))
  const readerOf = readers(async source => files.use(await open(source, 'r')))
  const isLinked = pieces.filter(isRange).reduce((sum, { length }) => sum + length, 0) >= leastLinked
  const sources = isLinked ? [...new Set(pieces.filter(isRange).map(range => range.path))] : []
  const stamp = await stampOf(sources)
  const [ranges, segments]: [ViewRange[], Segment[]] = [[], []]
  let written = 0
  const write = async (chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): Promise<void> => {
    const begin = written
    for await (const chunk of chunks) {
      await own.writeFile(chunk)
      written += chunk.length
    }
    if (written === begin) return
    ranges.push({ file: 0, begin, length: written - begin })
    segments.push({ file: own, begin, length: written - begin })
  }
  for (const piece of pieces) {
    signal.throwIfAborted()
    if (!isRange(piece)) {
      await write(piece instanceof Uint8Array ? [piece] : piece)
      continue
    }
    const { path: source, begin, length, pairs } = piece
    const segment = segmentOf(checked(readerOf(source), piece), piece, source)
    if (isLinked) {
      ranges.push({ file: 1 + sources.indexOf(source), begin, length, pairs })
      segments.push(segment)
    } else await write(fileChunks(joinedFile([segment]), source, signal))
  }
  await own.sync()
  const whole = joinedFile(segments)
  return { sha256: await hashOf(whole, path, signal), bytes: (await whole.stat()).size, path, sources, stamp, ranges }
}

type Reader = Pick<ReadableFile, 'read'>

const checked = (file: Reader, { path, check }: SourceRange): Reader => ({
  async read(into, offset, length, position) {
    const bytes = into.subarray(offset, offset + length)
    await readAll(file, bytes, position, path)
    check?.(bytes)
    return { bytesRead: length }
  },
})
