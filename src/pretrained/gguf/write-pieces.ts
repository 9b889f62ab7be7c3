import { type FileHandle, open } from 'node:fs/promises'
import { startSha256 } from '../../core/bytes/sha256.ts'
import { joinedFile, type ReadableFile, type Segment } from '../../core/files/readable-file.ts'
import { knownHash, stampOf } from '../../core/files/remembered-hash.ts'
import { readAll } from '../huggingface/safetensors-file.ts'
import { fileChunks } from './gguf-file.ts'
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

export const isRange = (piece: GgufPiece): piece is SourceRange => 'path' in piece

/**
 * Hashes the GGUF file that the pieces make up. Each range of a source is read once.
 * @param write gets each chunk, and works while that one is hashed and the next is read
 * @throws what a piece throws; the errors of `node:fs`; the signal's reason
 */
export async function hashPieces(
  pieces: readonly GgufPiece[],
  signal: AbortSignal,
  write?: (chunk: Uint8Array) => Promise<void>,
): Promise<Pick<WrittenPieces, 'sha256' | 'bytes'>> {
  const hash = startSha256()
  let bytes = 0
  for await (const chunk of chunksOf(pieces, signal)) {
    const writing = write?.(chunk)
    hash.update(chunk)
    bytes += chunk.length
    await writing
  }
  return { sha256: hash.hex(), bytes }
}

/** Writes the whole GGUF file, in the pass that hashes it. @throws see `hashPieces` */
export async function copyPieces(
  path: string,
  pieces: readonly GgufPiece[],
  signal: AbortSignal,
): Promise<WrittenPieces> {
  await using own = await open(path, 'w')
  const content = await hashPieces(pieces, signal, chunk => append(own, chunk))
  // Elsewhere, a file that a power cut has kept from the disk is too short, and so is noticed. Nobody need wait for it.
  if (process.platform === 'win32') await own.sync()
  return { ...content, path, sources: [], stamp: '', ranges: [] }
}

/** Writes only the new bytes of the GGUF file, and hashes the whole. @throws see `hashPieces` */
export async function viewPieces(
  path: string,
  pieces: readonly GgufPiece[],
  signal: AbortSignal,
): Promise<WrittenPieces> {
  await using own = await open(path, 'w')
  const sources = [...new Set(pieces.filter(isRange).map(range => range.path))]
  const stamp = await stampOf(sources)
  const placed: SourceRange[] = []
  let written = 0
  for (const piece of pieces) {
    signal.throwIfAborted()
    const begin = written
    if (isRange(piece)) placed.push(piece)
    else
      for await (const chunk of piece instanceof Uint8Array ? [piece] : piece) {
        await append(own, chunk)
        written += chunk.length
      }
    if (written > begin) placed.push({ path, begin, length: written - begin })
  }
  await own.sync()
  const ranges = placed.map(({ path, begin, length, pairs }) => ({
    file: 1 + sources.indexOf(path),
    begin,
    length,
    pairs,
  }))
  // A single piece is a whole GGUF file, whose download has hashed it already.
  const known = pieces.length === 1 && (await knownHash(sources[0]!))
  const content = known ? { sha256: known, bytes: placed[0]!.length } : await hashPieces(placed, signal)
  return { ...content, path, sources, stamp, ranges }
}

/** Unlike `writeFile`, this hands the whole chunk to another thread at once. */
async function append(file: FileHandle, chunk: Uint8Array): Promise<void> {
  for (let at = 0; at < chunk.length; ) at += (await file.write(chunk, at)).bytesWritten
}

async function* chunksOf(pieces: readonly GgufPiece[], signal: AbortSignal): AsyncGenerator<Uint8Array> {
  await using files = new AsyncDisposableStack()
  const readerOf = readers(async source => files.use(await open(source, 'r')))
  // Neighbouring pieces are read as one file, so that they share its buffers.
  const segments: Segment[] = []
  const drain = (): AsyncGenerator<Uint8Array> => fileChunks(joinedFile(segments.splice(0)), 'the model', signal)
  for (const piece of pieces) {
    if (piece instanceof Uint8Array) segments.push(piece)
    else if (isRange(piece)) segments.push(segmentOf(checked(readerOf(piece.path), piece), piece, piece.path))
    else for (const chunks of [drain(), piece]) yield* chunks
  }
  yield* drain()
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
