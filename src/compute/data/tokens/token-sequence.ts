import { type Corpus, indexAt, startsOf } from '../documents/corpus.ts'
import type { FoundPrompt } from '../examples/site-prompt.ts'
import type { Segment } from '../partitions/partition.ts'
import type { DetailCount } from '../personal/detail-counts.ts'
import type { DistinctDetail } from '../personal/distinct-details.ts'

/** A corpus as one sequence of tokens, read from disk by position. */
export interface TokenSequence {
  /** Total number of tokens. */
  readonly length: number
  /** Fills `into` with the tokens from `position` on. */
  read(position: number, into: Int32Array): void
  close(): void
}

export interface TokenisedCorpus extends TokenSequence {
  /** Number of tokens of each document, in their order. */
  readonly tokens: readonly number[]
  readonly notes: TokenNotes
}

/** Why a record is not trained on, or perhaps not as its user expects. */
export type Omission =
  | 'empty'
  | 'tooLong'
  | 'shortened'
  | 'rejected'
  | 'reasoning'
  | 'besideCalls'
  | 'ownCalls'
  | 'replacedCalls'
  | 'structure'
  | 'hidden'
  | 'joined'
  | 'markers'
  | 'otherEnd'

/** What tokenising found out. It is cached with the tokens, so that every start reports it. */
export interface TokenNotes extends Partial<Record<Omission, { count: number; first: string; longest: number }>> {
  /** The number of documents or examples from each file. */
  counts: number[]
  /** Columns, message keys and sheets that were not read. */
  unread?: string[]
  /** Personal details; absent if none were found. */
  details?: DetailCount[] | undefined
  /** The different ones, in a scan that tells them apart. */
  distinct?: DistinctDetail[] | undefined
  /** What the examples have in common. */
  prompt?: FoundPrompt | undefined
  /** The first place of each class of which no example fits the context. */
  lostClasses?: string[] | undefined
  /** The hash of each example's content. */
  hashes?: number[]
  /** The `cuts` of the examples that have several sequences, by index. */
  cuts?: Record<number, readonly number[]>
  /** The length of the documents' or examples' text in UTF-8. */
  bytes: number
  /** Tokens of examples that the loss counts: in all, and the most in one sequence. */
  trained?: { total: number; most: number }
}

/** The bytes of the corpus as tokens. */
export function byteSequence(corpus: Corpus): TokenSequence {
  let bytes = new Uint8Array(0)
  return {
    length: corpus.bytes,
    read(position, into) {
      if (bytes.length < into.length) bytes = new Uint8Array(into.length)
      const filled = bytes.subarray(0, into.length)
      corpus.read(position, filled)
      into.set(filled)
    },
    close: () => corpus.close(),
  }
}

/** Presents some segments of a sequence as one sequence. */
export function joinedTokens(tokens: TokenSequence, segments: readonly Segment[]): TokenSequence {
  const starts = startsOf(segments.map(({ length }) => length))
  return {
    length: segments.reduce((sum, { length }) => sum + length, 0),
    read(position, into) {
      for (let i = indexAt(starts, position), filled = 0; filled < into.length; i++) {
        const offset = position + filled - starts[i]!
        const length = Math.min(into.length - filled, segments[i]!.length - offset)
        tokens.read(segments[i]!.start + offset, into.subarray(filled, filled + length))
        filled += length
      }
    },
    close: () => tokens.close(),
  }
}
