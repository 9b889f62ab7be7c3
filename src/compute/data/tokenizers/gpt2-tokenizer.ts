import { PriorityQueue, type Queued } from '../../../core/time/priority-queue.ts'
import { encodeText, withAddedTokens } from '../encoding/added-tokens.ts'
import { gpt2Words } from '../encoding/split-text.ts'
import { bytePieces, type Tokenizer } from './tokenizer.ts'
import { byteLevelJson } from './tokenizer-json.ts'
import { cachingWords } from './word-cache.ts'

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
function mergeBytes(word: string, ranks: ReadonlyMap<string, number>): number[] {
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

const END_OF_TEXT = '<|endoftext|>'
const nothing = new Uint8Array(0)
const utf8 = new TextEncoder()

/**
 * The byte-pair encoding of GPT-2 (Radford et al. 2019) with the ranks of gpt-tokenizer, 50,257 tokens. `<|endoftext|>` in
 * the text is encoded as the special token, as in Hugging Face's tokenizer. The ranks are loaded on demand, because
 * they take about 0.1 s and 10 MB.
 */
export async function gpt2Tokenizer(): Promise<Tokenizer> {
  const ordinaryPieces = await readPieces()
  const endOfText = ordinaryPieces.length
  const pieces = [...ordinaryPieces, utf8.encode(END_OF_TEXT)]
  // Not the package's encoder: it splits words at JavaScript's white space, and takes quadratic time for a long one.
  let ranks: ReadonlyMap<string, number> | undefined
  const encodeWord = (word: string) => {
    ranks ??= new Map(ordinaryPieces.map((piece, rank) => [charactersOf(piece), rank]))
    const bytes = charactersOf(utf8.encode(word))
    const whole = ranks.get(bytes)
    return whole === undefined ? mergeBytes(bytes, ranks) : [whole]
  }
  const encode = withAddedTokens([{ id: endOfText, content: END_OF_TEXT }], cachingWords(gpt2Words, encodeWord))
  return {
    id: 'gpt2',
    vocabulary: pieces.length,
    encode: text => encodeText(encode, text),
    ...bytePieces(token => pieces[token] ?? nothing),
    json: () => byteLevelJson({ pieces: ordinaryPieces, special: [END_OF_TEXT], words: true }),
  }
}

async function readPieces(): Promise<Uint8Array[]> {
  const { default: ranks } = await import('gpt-tokenizer/bpeRanks/r50k_base')
  return ranks.map(piece => (typeof piece === 'string' ? utf8.encode(piece) : Uint8Array.from(piece)))
}

/** Returns a string with one character for each byte. */
function charactersOf(bytes: Uint8Array): string {
  return Array.from(bytes, byte => String.fromCharCode(byte)).join('')
}
