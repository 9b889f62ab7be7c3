import type { Corpus } from './corpus.ts'

/** What the texts of one kind have in common: their words. Texts without them are out of the domain. */
export interface TextKind {
  /** How unusual each word is, in sixteenths of a nat, by its hash. */
  costs: Uint8Array
  /** Mean cost of a word. */
  mean: number
  /** How much more than the mean a word costs in the strangest passages. */
  spread: number
}

/** The number of hashes. Words with the same hash count as one: of some ten thousand in a text, few do. */
export const HASHES = 2 ** 17

const STEPS_PER_NAT = 16
const HIGHEST_COST = 255
/** This is added to every count, so that a word that never occurred is unusual and not impossible. */
const SMOOTHING = 0.1

/** Bytes of a piece of text, and most pieces that are looked at. */
const PIECE = 4096
const MOST_PIECES = 256

/** Words of a passage, and share of the passages that count as usual. */
const PASSAGE = 32
const USUAL = 0.97

/** A question needs `LEAST` words to say anything of its kind, and only its last `MOST` are looked at. */
const LEAST = 4
const MOST = 64

/** The characters allowed for a word. A long question is cut into words only as far as these reach. */
const LONGEST_WORD = 32

const words = new Intl.Segmenter('und', { granularity: 'word' })

/** Learns what is usual in a text. Every other piece of it shows which words are, and those between how much passages differ. */
export function textKindOf(corpus: Pick<Corpus, 'bytes' | 'read'>): TextKind {
  const count = Math.min(MOST_PIECES, Math.max(2, Math.floor(corpus.bytes / PIECE)))
  const pieces = Array.from({ length: count }, (_, i) => {
    const bytes = new Uint8Array(Math.min(PIECE, Math.floor(corpus.bytes / count)))
    corpus.read(Math.floor((i / count) * corpus.bytes), bytes)
    return hashesOf(new TextDecoder().decode(bytes))
  })
  const costs = costsOf(pieces.filter((_, i) => i % 2 === 0).flat())
  const others = pieces.filter((_, i) => i % 2 === 1).flat()
  const passages = Array.from({ length: Math.floor(others.length / PASSAGE) }, (_, i) =>
    meanCost(others.slice(i * PASSAGE, (i + 1) * PASSAGE), costs),
  ).toSorted((a, b) => a - b)
  const mean = meanCost(others, costs)
  const strangest = passages[Math.floor(USUAL * passages.length)] ?? HIGHEST_COST
  return { costs, mean, spread: strangest - mean }
}

/** How much more unusual the end of a text is than nearly all passages of a kind; 0 if it is not. For few words it takes more. */
export function strangeness(text: string, { costs, mean, spread }: TextKind): number {
  const last = hashesOf(text.slice(-MOST * LONGEST_WORD)).slice(-MOST)
  if (last.length < LEAST) return 0
  const evidence = Math.sqrt(last.length / PASSAGE) // the mean of more words varies less
  return Math.max(0, evidence * (meanCost(last, costs) - mean) - spread)
}

function costsOf(hashes: readonly number[]): Uint8Array {
  const counts = new Float64Array(HASHES).fill(SMOOTHING)
  for (const hash of hashes) counts[hash]!++
  const total = counts.reduce((sum, count) => sum + count, 0)
  return Uint8Array.from(counts, count => Math.min(HIGHEST_COST, Math.round(STEPS_PER_NAT * Math.log(total / count))))
}

const meanCost = (hashes: readonly number[], costs: Uint8Array) =>
  hashes.reduce((sum, hash) => sum + costs[hash]!, 0) / hashes.length

/** Returns the hashes of all words and signs in a text. */
function hashesOf(text: string): number[] {
  return Array.from(words.segment(text.toLowerCase()), ({ segment }) => segment)
    .filter(segment => segment.trim() !== '')
    .map(hashOf)
}

/** Hashes a word with FNV-1a. */
function hashOf(word: string): number {
  let hash = 2166136261
  for (let i = 0; i < word.length; i++) hash = Math.imul(hash ^ word.charCodeAt(i), 16777619)
  return ((hash >>> 17) ^ hash) & (HASHES - 1)
}
