import { type DataFile, type DataRecord, type ReadSettings, readRecords, readText } from '../files/data-file.ts'
import type { Place } from '../files/invalid-data.ts'
import { textOf } from '../files/record-content.ts'
import { openRedactor } from '../personal/open-redactor.ts'
import type { Detail } from '../personal/redactor.ts'

interface ReadDocument extends Pick<DataRecord, 'place' | 'unread' | 'doubt'> {
  /** The document's text. Absent for a record without any. */
  pieces?: AsyncIterable<string> | string[] | undefined
}

interface ReadListeners {
  onRead?(bytes: number): void
  noteDetail?(detail: Detail, place: Place): void
}

/** A text file, or each record of a file, with placeholders if the site has chosen them. @throws MurmurError `DATA_INVALID` */
export async function* readDocuments(
  file: DataFile,
  settings: ReadSettings,
  { onRead, noteDetail }: ReadListeners = {},
): AsyncGenerator<ReadDocument> {
  const redactor = await openRedactor(settings.redaction)
  const { path } = file
  if (file.format === 'text') {
    const text = readText(file, onRead)
    const pieces = redactor?.pieces(text, detail => noteDetail?.(detail, { path, line: detail.line })) ?? text
    return yield { place: { path }, unread: [], pieces }
  }
  for await (const { values, schema, place, unread, doubt } of readRecords(file, settings, onRead)) {
    const written = textOf(values[schema.columns.text!], schema.columns.text!, place)
    const text = redactor?.text(written, detail => noteDetail?.(detail, place)) ?? written
    yield { place, unread, doubt, pieces: text.trim() === '' ? undefined : [text] }
  }
}
