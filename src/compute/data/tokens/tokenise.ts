import { nextTurn } from '../../../core/time/next-turn.ts'
import type { DataFile } from '../files/data-file.ts'
import { describePlace, listSome, type Place, plural, withoutEscapes } from '../files/invalid-data.ts'
import { countDetail } from '../personal/detail-counts.ts'
import type { Redaction } from '../personal/redaction.ts'
import type { Detail } from '../personal/redactor.ts'
import type { Omission, TokenNotes } from './token-sequence.ts'

const REPORT_BYTES = 16 * 1024
/** The most unread keys that are noted, since records may have any number. */
const MOST_UNREAD = 200
/** Without a base, no longer context than this is advised: attention over it would not fit in memory. */
const LONGEST_ADVISED = 100_000

/** Progress of tokenisation. */
export interface Tokenising {
  /** Bytes of the corpus that are tokenised, and the total. */
  done: number
  total: number
  /** The id of another process that tokenises the same corpus; its progress is unknown. */
  process?: number
  /** Set if the bytes are those of images, which are decoded instead. */
  images?: true
}

export interface TokeniseInit {
  /** Is called after every chunk of text, so thousands of times. */
  onProgress?(progress: Tokenising): void
  signal?: AbortSignal
}

/** What takes the tokens of a corpus. */
export interface TokenWriter {
  /** Appends tokens to the current document. */
  add(tokens: Int32Array): Promise<void>
  endDocument(): void
}

/** Files, and how they become documents of tokens. */
export interface TokenSource {
  files: readonly DataFile[]
  /** Sources with the same id and redaction make the same tokens of the same files. */
  id: string
  redaction?: Redaction | undefined
  vocabulary: number
  write(file: DataFile, sink: TokenSink): Promise<void>
  /** What the examples have in common, once all files are written. */
  prompt?(): TokenNotes['prompt']
  lostClasses?(): TokenNotes['lostClasses']
  distinct?(): TokenNotes['distinct']
}

export interface TokenSink {
  /** Appends tokens to the current document. @param text the text that the tokens stand for */
  add(tokens: Int32Array, text?: string): Promise<void>
  /**
   * Ends a document.
   * @param example for an example, how many tokens the loss counts in each sequence, where those begin, and the hash of
   *   its content
   */
  endDocument(example?: { trained: readonly number[]; cuts: readonly number[] | undefined; hash: number }): void
  noteUnread(names: readonly string[]): void
  noteDetail(detail: Detail, place: Place): void
  /** Notes a record that is not trained on as written. @param length the context that the record needs, in tokens */
  note(omission: Omission, place: Place, length?: number): Promise<void>
  /** Takes the bytes of the current file that have been read. */
  onRead(bytes: number): void
}

/** Cuts all files of a source into tokens. @throws MurmurError `DATA_INVALID`; the signal's reason */
export async function tokenise(
  source: TokenSource,
  writer: TokenWriter,
  { onProgress, signal }: TokeniseInit,
): Promise<TokenNotes> {
  const total = source.files.reduce((sum, { bytes }) => sum + bytes, 0)
  const notes: TokenNotes = { counts: [], bytes: 0 }
  const unread = new Set<string>()
  let before = 0
  let done = 0
  let reported = 0
  const report = async (): Promise<void> => {
    if (done - reported < Math.min(REPORT_BYTES, Math.max(1, total - reported))) return
    reported = done
    onProgress?.({ done, total })
    await nextTurn() // lets this thread receive a cancellation
    signal?.throwIfAborted()
  }
  const sink: TokenSink = {
    async add(tokens, text) {
      if (text) notes.bytes += utf8Length(text)
      await writer.add(tokens)
      await report()
    },
    endDocument(example) {
      writer.endDocument()
      notes.counts[notes.counts.length - 1]!++
      if (!example) return
      for (const count of example.trained) {
        const { total = 0, most = 0 } = notes.trained ?? {}
        notes.trained = { total: total + count, most: Math.max(most, count) }
      }
      notes.hashes ??= []
      if (example.cuts) {
        notes.cuts ??= {}
        notes.cuts[notes.hashes.length] = example.cuts
      }
      notes.hashes.push(example.hash)
    },
    noteUnread(names) {
      for (const name of names) if (unread.size < MOST_UNREAD) unread.add(name.slice(0, 200))
    },
    noteDetail(detail, place) {
      notes.details ??= []
      countDetail(notes.details, detail, place)
    },
    async note(omission, place, length = 0) {
      const { count = 0, first = withoutEscapes(describePlace(place)), longest = 0 } = notes[omission] ?? {}
      notes[omission] = { count: count + 1, first, longest: Math.max(longest, length) }
      await report()
    },
    onRead(bytes) {
      done = before + bytes
    },
  }
  for (const file of source.files) {
    notes.counts.push(0)
    await source.write(file, sink)
    before += file.bytes
  }
  if (source.prompt) notes.prompt = source.prompt()
  if (source.lostClasses) notes.lostClasses = source.lostClasses()
  if (source.distinct) notes.distinct = source.distinct()
  return unread.size > 0 ? { ...notes, unread: [...unread] } : notes
}

/** Measures a text in UTF-8 without encoding it, which would allocate for every record. */
function utf8Length(text: string): number {
  let bytes = text.length
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    if (code >= 0x80) bytes += code < 0x800 || (code & 0xf800) === 0xd800 ? 1 : 2
  }
  return bytes
}

/**
 * Returns a line for each kind of record that is not trained on in full.
 * @param context the context length that examples had to fit
 * @param longestContext the length to which the context can be raised
 */
export function noteWarnings(notes: TokenNotes, context?: number, longestContext?: number): string[] {
  const { empty, tooLong, shortened, rejected, reasoning, structure, hidden, joined, markers, otherEnd, unread } = notes
  const { besideCalls, ownCalls, replacedCalls } = notes
  const remedy = (needed: number): string => {
    if (needed <= (longestContext ?? LONGEST_ADVISED)) return `model.context=${needed} would fit all`
    const limit = longestContext === undefined ? '' : `, and the model allows ${longestContext}`
    return `the longest needs ${needed}${limit}: shorten or split it`
  }
  const long = (verb: string, { count, first, longest }: NonNullable<typeof tooLong>): string =>
    `${verb} ${plural(count, 'example')} longer than the context of ${context} tokens (first: ${first}); ${remedy(longest)}`
  const names = unread && listSome(unread, MOST_UNREAD)
  return [
    unread &&
      (context
        ? `Not read: ${names}. To use other columns, pass --set 'data.fields={system: A, prompt: [B, C], completion: D, reasoning: E}'`
        : `Only the text is read, not ${names}: to train on answers, pass --set 'data.fields={prompt: A, completion: B}'`),
    rejected &&
      `Skipped ${plural(rejected.count, 'record')} rated as bad (first: ${rejected.first}); --set data.fields.rating=none keeps them`,
    structure &&
      `In ${plural(structure.count, 'example')}, a list or object is read as JSON text (first: ${structure.first}); if it holds alternatives, such as a good and a bad answer, keep only one`,
    reasoning &&
      `The chat template has no place for the reasoning_content of ${plural(reasoning.count, 'example')} (first: ${reasoning.first}); to train on it, put it into the content`,
    besideCalls &&
      `The chat template has no place for the text beside a tool call in ${plural(besideCalls.count, 'example')} (first: ${besideCalls.first}), so only the call is trained`,
    ownCalls &&
      "Tool calls are trained in the base's own syntax, which murmur's server cannot parse: export the model for llama.cpp or vLLM to use them",
    replacedCalls &&
      "The base's chat template cannot write a whole exchange with tools, so calls are trained as JSON in <tool_call> tags: other servers need their Hermes parser",
    hidden &&
      `Read ${plural(hidden.count, 'hidden row')} (first: ${hidden.first}); --set data.hiddenRows=skip leaves them out`,
    joined &&
      `In ${plural(joined.count, 'record')}, a quoted cell seems to hold whole rows (first: ${joined.first}); if a quote is part of the text, double it and put its cell in quotes`,
    markers &&
      `Found the chat template's markers in ${plural(markers.count, 'record')} (first: ${markers.first}), so ${context ? 'they may be there twice' : 'questions are trained like answers'}: give conversations as "messages" without markers`,
    otherEnd &&
      'The base never learned the token with which its chat template ends a turn, so answers end with its end-of-text token instead',
    empty &&
      `Skipped ${plural(empty.count, 'record')} ${context ? 'without a prompt or answer' : 'without text'} (first: ${empty.first})`,
    tooLong && long('Skipped', tooLong),
    shortened && long('Dropped the last turns of', shortened),
  ].filter(line => line !== undefined)
}
