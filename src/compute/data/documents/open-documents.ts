import { listSome, plural } from '../files/invalid-data.ts'
import type { SurveyedFile } from '../files/survey-files.ts'
import type { Segment } from '../partitions/partition.ts'
import type { DetailCount } from '../personal/detail-counts.ts'
import { type DistinctDetail, DistinctDetails } from '../personal/distinct-details.ts'
import type { TextFiles, TextInput } from '../text-input.ts'
import { byteTokenizer } from '../tokenizers/byte-tokenizer.ts'
import { tokenisedCorpus } from '../tokens/token-cache.ts'
import { hashDocuments, markRepeats } from '../tokens/token-hashes.ts'
import {
  byteSequence,
  joinedTokens,
  type TokenisedCorpus,
  type TokenNotes,
  type TokenSequence,
} from '../tokens/token-sequence.ts'
import { noteWarnings, type TokenSource, tokenise } from '../tokens/tokenise.ts'
import { Corpus } from './corpus.ts'
import { documentSource, scanSource, verbatimSource } from './document-source.ts'

/** Bytes of text from which the result of a scan is worth a file in the cache. */
const LONG_SCAN = 8e6

/** Tokenised documents. The caller closes `tokens`. */
export interface Documents {
  tokens: TokenSequence
  /** The number of tokens in each document. */
  sizes: readonly number[]
  /** The number of documents from each file. */
  counts: readonly number[]
  /** The length of the text in UTF-8, copies included. */
  bytes: number
  /** The number of empty records and copies that were left out. */
  skipped: number
  warnings: string[]
  details?: DetailCount[] | undefined
  /** The rows that a spreadsheet hides, and that were read unasked. */
  hidden?: TokenNotes['hidden']
}

/**
 * Opens the tokens of all documents. Copies count once: else one could be held out while another is trained on.
 * @param held the validation documents, which are left out too
 * @throws MurmurError `DATA_INVALID`; see `tokenisedCorpus`
 */
export async function openDocuments(
  files: readonly SurveyedFile[],
  input: TextInput,
  held?: Documents,
): Promise<Documents> {
  const all = await tokensOf(files, input)
  const { tokens: sizes, notes } = all
  const whole = {
    tokens: all,
    sizes,
    counts: notes.counts,
    bytes: notes.bytes,
    skipped: notes.empty?.count ?? 0,
    warnings: noteWarnings(notes),
    details: notes.details,
    hidden: notes.hidden,
  }
  // Only documents of equal size need to be read.
  const isShared = new Map(held?.sizes.map(size => [size, false]))
  for (const size of sizes) isShared.set(size, isShared.has(size))
  const isCopy = markRepeats(
    hashDocuments(all, sizes, 0, size => isShared.get(size)!),
    held ? hashDocuments(held.tokens, held.sizes, 0) : [],
  )
  return isCopy.includes(1) ? withoutCopies(whole, isCopy, files) : whole
}

function withoutCopies(all: Documents, isCopy: Uint8Array, files: readonly SurveyedFile[]): Documents {
  const segments: Segment[] = []
  let start = 0
  let end = 0
  for (const [i, length] of all.sizes.entries()) {
    if (!isCopy[i] && isCopy[i - 1] === 0) segments.at(-1)!.length += length
    else if (!isCopy[i]) segments.push({ start, length })
    start += length
  }
  const counts = all.counts.map(count => {
    end += count
    return isCopy.subarray(end - count, end).reduce((left, copy) => left - copy, count)
  })
  const sizes = all.sizes.filter((_, i) => !isCopy[i])
  const paths = files.filter((_, i) => counts[i] !== all.counts[i]).map(({ path }) => path)
  const warning = `Skipped ${plural(all.sizes.length - sizes.length, 'duplicate document')} in ${listSome(paths)}`
  const skipped = all.skipped + all.sizes.length - sizes.length
  return {
    ...all,
    skipped,
    tokens: joinedTokens(all.tokens, segments),
    sizes,
    counts,
    warnings: [...all.warnings, warning],
  }
}

async function tokensOf(
  files: readonly SurveyedFile[],
  { tokenizer, format, settings, cache }: TextInput,
): Promise<TokenisedCorpus> {
  const isInPlace =
    tokenizer === byteTokenizer &&
    !settings.redaction?.replace &&
    files.every(({ startsVerbatim }) => startsVerbatim) &&
    !(await scan(verbatimSource(files), cache)).counts.includes(0)
  if (!isInPlace) return await tokenisedCorpus(documentSource(files, tokenizer, format, settings), cache)
  const details =
    settings.redaction && (await scan(scanSource({ files: [...files], content: 'documents' }, settings), cache)).details
  const corpus = new Corpus(files)
  return {
    ...byteSequence(corpus),
    tokens: files.map(({ bytes }) => bytes),
    notes: { counts: files.map(() => 1), bytes: corpus.bytes, details },
  }
}

/** Lists the different personal details in the training and validation files. @throws MurmurError `DATA_INVALID` */
export async function scanDetails(
  { files, validation, content }: TextFiles,
  settings: TextInput['settings'],
  cache: TextInput['cache'],
): Promise<DistinctDetail[]> {
  const source = scanSource({ files: [...files, ...(validation ?? [])], content }, settings)
  const details = new DistinctDetails()
  const listing: TokenSource = {
    ...source,
    id: `distinct ${source.id}`,
    write: (file, sink) => source.write(file, { ...sink, noteDetail: (detail, place) => details.add(detail, place) }),
    distinct: () => details.list(),
  }
  return (await scan(listing, cache)).distinct ?? []
}

/** Reads all files of a source that writes no tokens. For a large corpus, the cache remembers what was found. */
async function scan(source: TokenSource, cache: TextInput['cache']): Promise<TokenNotes> {
  if (source.files.reduce((sum, { bytes }) => sum + bytes, 0) < LONG_SCAN)
    return await tokenise(source, { add: async () => {}, endDocument() {} }, { signal: cache.signal })
  const cached = await tokenisedCorpus(source, cache)
  cached.close()
  return cached.notes
}
