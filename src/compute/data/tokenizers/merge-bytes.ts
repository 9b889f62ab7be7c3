import { PriorityQueue, type Queued } from '../../../core/time/priority-queue.ts'

/** Some bytes of a word. Its place in the queue is the rank of what it and the next piece are together. */
interface Piece extends Queued {
  at: number
  end: number
  previous: Piece | undefined
  next: Piece | undefined
}

/**
 * Encodes a word by byte pairs in O(n log n): joins the two neighbours that have the lowest rank together, the first of
 * several, until no neighbours have one. Sennrich et al. 2016, arXiv:1508.07909.
 * @param word a string with a character for each byte
 * @param ranks the ranks of all pieces, spelled in the same way; each single byte has one
 */
export function mergeBytes(word: string, ranks: ReadonlyMap<string, number>): number[] {
  const queue = new PriorityQueue<Piece>()
  const enqueue = (piece: Piece) => {
    queue.remove(piece)
    const rank = piece.next && ranks.get(word.slice(piece.sequence, piece.next.end))
    if (rank === undefined) return
    piece.at = rank
    queue.push(piece)
  }
  const first = singleBytes(word)
  for (const piece of row(first)) enqueue(piece)
  for (let piece = queue.pop(); piece; piece = queue.pop()) {
    const { previous, next } = piece
    queue.remove(next!)
    piece.end = next!.end
    piece.next = next!.next
    if (piece.next) piece.next.previous = piece
    enqueue(piece)
    if (previous) enqueue(previous)
  }
  return Array.from(row(first), ({ sequence, end }) => ranks.get(word.slice(sequence, end))!)
}

function singleBytes(word: string): Piece | undefined {
  let next: Piece | undefined
  for (let i = word.length - 1; i >= 0; i--) {
    const piece: Piece = { at: 0, sequence: i, place: -1, end: i + 1, previous: undefined, next }
    if (next) next.previous = piece
    next = piece
  }
  return next
}

function* row(first: Piece | undefined): Generator<Piece> {
  for (let piece = first; piece; piece = piece.next) yield piece
}
