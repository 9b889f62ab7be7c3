import { byteTokenizer } from './byte-tokenizer.ts'
import { Corpus, startsOf } from './corpus.ts'
import { documentSource } from './document-source.ts'
import { listSome, plural } from './files/invalid-data.ts'
import type { SurveyedFile } from './files/survey-files.ts'
import { joinAdjacent } from './partition.ts'
import type { TextInput } from './text-input.ts'
import { tokenisedCorpus } from './token-cache.ts'
import { hashDocuments, repeatedIndices } from './token-hashes.ts'
import { byteSequence, joinedTokens, type TokenisedCorpus, type TokenSequence } from './token-sequence.ts'
import { noteWarnings } from './tokenise.ts'

/** The caller closes `tokens`. */
export interface Documents {
  tokens: TokenSequence
  /** Tokens of each document, and the file that it is in. */
  sizes: readonly number[]
  origins: readonly SurveyedFile[]
  /** Of the text in UTF-8, copies included. */
  bytes: number
  warnings: string[]
}

/**
 * The tokens of all documents. Copies count once: else one could be held out while another is trained on.
 * @throws MurmurError `DATA_INVALID`; see `tokenisedCorpus`
 */
export async function openDocuments(files: readonly SurveyedFile[], input: TextInput): Promise<Documents> {
  const all = await tokensOf(files, input)
  const { tokens: sizes, notes } = all
  const origins = files.flatMap((file, i) => Array<SurveyedFile>(notes.counts[i]!).fill(file))
  const whole = { tokens: all, sizes, origins, bytes: notes.bytes, warnings: noteWarnings(notes) }
  const isShared = new Map<number, boolean>()
  for (const size of sizes) isShared.set(size, isShared.has(size))
  const copies = repeatedIndices(hashDocuments(all, sizes, 0, size => isShared.get(size)!))
  if (copies.size === 0) return whole
  const isKept = (_: unknown, i: number): boolean => !copies.has(i)
  const starts = startsOf(sizes)
  const segments = joinAdjacent(sizes.map((length, i) => ({ start: starts[i]!, length })).filter(isKept))
  const paths = new Set(Array.from(copies, i => origins[i]!.path))
  const warning = `Skipped ${plural(copies.size, 'duplicate document')} in ${listSome([...paths])}`
  return {
    ...whole,
    tokens: joinedTokens(all, segments),
    sizes: sizes.filter(isKept),
    origins: origins.filter(isKept),
    warnings: [...whole.warnings, warning],
  }
}

async function tokensOf(
  files: readonly SurveyedFile[],
  { tokenizer, format, settings, cache }: TextInput,
): Promise<TokenisedCorpus> {
  if (tokenizer !== byteTokenizer || !files.every(({ isVerbatim }) => isVerbatim)) {
    return await tokenisedCorpus(documentSource(files, tokenizer, format, settings), cache)
  }
  const corpus = new Corpus(files)
  return {
    ...byteSequence(corpus),
    tokens: files.map(({ bytes }) => bytes),
    notes: { counts: files.map(() => 1), bytes: corpus.bytes },
  }
}
