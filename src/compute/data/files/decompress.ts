import { pipeline } from 'node:stream'
import { createGunzip, createZstdDecompress } from 'node:zlib'
import { MurmurError } from '../../../core/errors.ts'
import type { Corpus } from '../documents/corpus.ts'
import { type ByteRange, filePieces, PIECE_BYTES } from './file-pieces.ts'
import { invalidData } from './invalid-data.ts'

/**
 * The limit on how far a file may expand. Text shrinks 3 to 10 times, and records that repeat a long system prompt some
 * 100 times. Small outputs are harmless.
 */
const EXPANSION = { most: 500, afterBytes: 32e6 }

export interface DecompressInit {
  path: string
  compression: 'gzip' | 'zstd'
  onRead?: ((bytes: number) => void) | undefined
}

/**
 * Yields the unpacked bytes of a gzip or zstd file.
 * @throws MurmurError `DATA_INVALID` for a damaged or truncated file, and for one that expands beyond the limit
 */
export async function* decompress(
  source: Pick<Corpus, 'bytes' | 'read'>,
  { path, compression, onRead }: DecompressInit,
): AsyncGenerator<Uint8Array> {
  let written = 0
  try {
    for (const range of compression === 'gzip' ? [{ start: 0, end: source.bytes }] : zstdFrames(source)) {
      const stream = (compression === 'gzip' ? createGunzip : createZstdDecompress)({ chunkSize: PIECE_BYTES })
      // `pipeline` demands a callback, which can be empty because errors also reach this loop.
      for await (const piece of pipeline(filePieces(source, range), stream, () => {})) {
        const read = range.start + stream.bytesWritten
        written += piece.length
        if (written > Math.max(EXPANSION.afterBytes, EXPANSION.most * read)) {
          throw invalidData(
            { path },
            `expands beyond the limit of ${EXPANSION.most} times its size: decompress it yourself if you trust it`,
          )
        }
        onRead?.(read)
        yield piece
      }
    }
  } catch (cause) {
    if (cause instanceof MurmurError) throw cause
    throw invalidData({ path }, `is a damaged or truncated ${compression} file (${(cause as Error).message})`, cause)
  }
}

/**
 * The frames of a zstd file (RFC 8878, section 3.1). Node's stream can end without an error after the first of several frames, as
 * `pzstd` and `cat` write them, or in the middle of a truncated one.
 */
function* zstdFrames(source: Pick<Corpus, 'bytes' | 'read'>): Generator<ByteRange> {
  const numberAt = (position: number, length: number): number => {
    if (position + length > source.bytes) throw new RangeError('unexpected end of file')
    const bytes = Buffer.alloc(length)
    source.read(position, bytes)
    return bytes.readUIntLE(0, length)
  }
  for (let start = 0, end = 0; start < source.bytes; start = end) {
    const isSkippable = numberAt(start, 4) >>> 4 === 0x184d2a5
    end = isSkippable ? start + 8 + numberAt(start + 4, 4) : frameEnd(start, numberAt)
    if (end > source.bytes) throw new RangeError('unexpected end of file')
    if (!isSkippable) yield { start, end }
  }
}

function frameEnd(start: number, numberAt: (position: number, length: number) => number): number {
  if (numberAt(start, 4) !== 0xfd2fb528) throw new RangeError(`no frame at byte offset ${start}`)
  const flags = numberAt(start + 4, 1)
  const isSingleSegment = (flags >> 5) & 1
  const [window, dictionary, size] = [
    1 - isSingleSegment,
    [0, 1, 2, 4][flags & 3]!,
    [isSingleSegment, 2, 4, 8][flags >> 6]!,
  ]
  let at = start + 5 + window + dictionary + size
  for (let isLast = 0; !isLast; ) {
    const block = numberAt(at, 3)
    const isRepeatedByte = ((block >> 1) & 3) === 1
    at += 3 + (isRepeatedByte ? 1 : block >> 3)
    isLast = block & 1
  }
  const checksum = flags & 4
  return at + checksum
}
