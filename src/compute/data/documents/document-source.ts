import { type TemplateMarks, type TextFormat, templateMarks } from '../chat/text-format.ts'
import { readExamples } from '../examples/read-examples.ts'
import { type DataFile, isVerbatim, type ReadSettings } from '../files/data-file.ts'
import type { Place } from '../files/invalid-data.ts'
import type { Survey } from '../files/survey-files.ts'
import type { Tokenizer } from '../tokenizers/tokenizer.ts'
import type { TokenSink, TokenSource } from '../tokens/tokenise.ts'
import { readDocuments } from './read-documents.ts'

/** The longest chunk, in characters. It limits the memory, and a tokenizer's time for text without white space. */
const CHUNK = 64 * 1024

/**
 * A document's text in chunks, cut before white space that follows another character. GPT-2's encoding always begins a
 * new word there, so the chunks give the same tokens as the whole text. Text without white space is cut between
 * characters. The chunks depend on the text alone, not on how it was read, because they affect the positions of tokens
 * and so the partitions.
 */
export async function* textChunks(pieces: AsyncIterable<string> | Iterable<string>): AsyncGenerator<string> {
  let rest = ''
  for await (const piece of pieces) {
    rest += piece
    while (rest.length > CHUNK) {
      const border = lastBorder(rest)
      yield rest.slice(0, border)
      rest = rest.slice(border)
    }
  }
  if (rest !== '') yield rest
}

/** Length of the longest chunk after which the rest begins with white space, or at least with a whole character. */
function lastBorder(text: string): number {
  for (let at = CHUNK - 1; at > 0; at--) {
    if (isSpace(text.charCodeAt(at)) && !/\p{White_Space}/u.test(text[at - 1]!)) return at
  }
  return text.codePointAt(CHUNK - 1)! > 0xffff ? CHUNK - 1 : CHUNK
}

const isSpace = (code: number): boolean => code === 0x20 || (code >= 0x09 && code <= 0x0d)

/** A text file, or each record of a file, as one document between the model's begin and end tokens. */
export function documentSource(
  files: readonly DataFile[],
  tokenizer: Tokenizer,
  format: TextFormat,
  settings: ReadSettings,
): TokenSource {
  const { begins, ends } = format
  const before = Int32Array.from(begins)
  const after = Int32Array.from(ends.slice(0, 1))
  const end = after.length > 0 ? tokenizer.decode(after) : ''
  const hasBegin = (tokens: Int32Array): boolean => before.every((token, i) => tokens[i] === token)
  let marks: TemplateMarks | undefined
  const writeDocument = async (
    pieces: AsyncIterable<string> | Iterable<string>,
    place: Place,
    sink: TokenSink,
  ): Promise<void> => {
    marks ??= await templateMarks(format)
    let last: string | undefined
    let hasMarkers = false
    for await (const text of textChunks(pieces)) {
      const tokens = tokenizer.encode(text)
      if (last === undefined && !hasBegin(tokens)) await sink.add(before)
      await sink.add(tokens, text)
      hasMarkers ||= marks.hasMarkers(text)
      last = text.trimEnd() || (last ?? '')
    }
    if (last === undefined) await sink.add(before)
    if (!(end && last?.endsWith(end) && tokenizer.encode(end).includes(after[0]!))) await sink.add(after)
    sink.endDocument()
    if (hasMarkers) await sink.note('markers', place)
  }
  return {
    files,
    redaction: settings.redaction,
    id: JSON.stringify([
      'documents',
      tokenizer.id,
      begins,
      ends[0],
      settings.fields,
      settings.format,
      settings.columns,
      // Tokens that were made without a base must not answer the question that is asked with one.
      Boolean(settings.trainLabels),
    ]),
    vocabulary: tokenizer.vocabulary,
    async write(file, sink) {
      for await (const { pieces, place, unread, doubt } of readDocuments(file, settings, sink)) {
        sink.noteUnread(unread)
        if (doubt) await sink.note(doubt, place)
        await (pieces ? writeDocument(pieces, place, sink) : sink.note('empty', place))
      }
    },
  }
}

/** Returns a source that writes no tokens, and counts one document for each file whose bytes can be read in place. */
export function verbatimSource(files: readonly DataFile[]): TokenSource {
  return {
    files,
    id: 'verbatim',
    vocabulary: 1,
    async write(file, sink) {
      const report = (bytes: number): Promise<void> => {
        sink.onRead(bytes)
        return sink.add(new Int32Array())
      }
      if (await isVerbatim(file, report)) sink.endDocument()
    },
  }
}

/** Returns a source that writes no tokens and only counts personal details, so that it needs no tokenizer. */
export function scanSource({ files, content }: Pick<Survey, 'files' | 'content'>, settings: ReadSettings): TokenSource {
  const { redaction, fields, format, columns } = settings
  return {
    files,
    redaction,
    id: JSON.stringify(['scan', content, fields, format, columns]),
    vocabulary: 1,
    async write(file, sink) {
      const report = (): Promise<void> => sink.add(new Int32Array())
      if (content === 'documents') {
        for await (const { pieces = [] } of readDocuments(file, settings, sink))
          for await (const _ of pieces) await report()
        return
      }
      for await (const { details = [], isRejected, place } of readExamples(file, settings, sink.onRead)) {
        if (!isRejected) for (const detail of details) sink.noteDetail(detail, place)
        await report()
      }
    },
  }
}
