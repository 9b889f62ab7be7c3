import { readExamples } from './examples/read-examples.ts'
import { type DataFile, isVerbatim, type ReadSettings } from './files/data-file.ts'
import type { Place } from './files/invalid-data.ts'
import type { Survey } from './files/survey-files.ts'
import { readDocuments } from './read-documents.ts'
import { type TemplateMarks, templateMarks } from './template-marks.ts'
import { textChunks } from './text-chunks.ts'
import type { TextFormat } from './text-format.ts'
import type { TokenSink, TokenSource } from './tokenise.ts'
import type { Tokenizer } from './tokenizer.ts'

/** A text file, or each record of a file, as one document between the model's begin and end tokens. */
export function documentSource(
  files: readonly DataFile[],
  tokenizer: Tokenizer,
  format: TextFormat,
  settings: ReadSettings,
): TokenSource {
  const { begins, ends } = format
  const [before, after] = [Int32Array.from(begins), Int32Array.from(ends.slice(0, 1))]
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
