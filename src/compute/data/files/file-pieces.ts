import type { Corpus } from '../documents/corpus.ts'

export const PIECE_BYTES = 64 * 1024

export interface ByteRange {
  start: number
  end: number
}

/** Yields a range of a file in pieces. @param onRead is called with the position after each piece */
export async function* filePieces(
  source: Pick<Corpus, 'read'>,
  { start, end }: ByteRange,
  onRead?: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  for (let at = start; at < end; at += PIECE_BYTES) {
    const piece = new Uint8Array(Math.min(PIECE_BYTES, end - at))
    source.read(at, piece)
    onRead?.(at + piece.length)
    yield piece
  }
}
