import { type DataFile, type ReadSettings, readRecords, readText } from './files/data-file.ts'
import { textOf } from './files/record-content.ts'
import { textChunks } from './text-chunks.ts'
import type { TextFormat } from './text-format.ts'
import type { TokenSource } from './tokenise.ts'
import type { Tokenizer } from './tokenizer.ts'

/** A text file, or each record of a file, as one document between the model's begin and end tokens. */
export function documentSource(
  files: readonly DataFile[],
  tokenizer: Tokenizer,
  format: TextFormat,
  settings: ReadSettings,
): TokenSource {
  const { begins, ends } = settings.reader === 1 ? { begins: [], ends: [] } : format
  const [before, after] = [Int32Array.from(begins), Int32Array.from(ends.slice(0, 1))]
  return {
    files,
    id: JSON.stringify(['documents', tokenizer.id, begins, ends[0], settings.fields, settings.format, settings.reader]),
    vocabulary: tokenizer.vocabulary,
    async write(file, sink) {
      const writeDocument = async (pieces: AsyncIterable<string> | Iterable<string>): Promise<void> => {
        await sink.add(before)
        for await (const text of textChunks(pieces)) await sink.add(tokenizer.encode(text), text)
        await sink.add(after)
        sink.endDocument()
      }
      if (file.format === 'text') return await writeDocument(readText(file, sink.onRead))
      for await (const { values, schema, place, unread } of readRecords(file, settings, sink.onRead)) {
        sink.noteUnread(unread)
        const text = textOf(values[schema.columns.text!], schema.columns.text!, place)
        if (text.trim() === '') await sink.note('empty', place)
        else await writeDocument([text])
      }
    },
  }
}
