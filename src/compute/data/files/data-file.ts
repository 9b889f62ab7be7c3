import type { MurmurError } from '../../../core/errors.ts'
import { isMapping } from '../../../core/settings/merge.ts'
import { Corpus } from '../documents/corpus.ts'
import type { CorpusDocument } from '../documents/corpus-document.ts'
import type { Redaction } from '../personal/redaction.ts'
import { ColumnQuestions } from './column-questions.ts'
import { type Encoding, encodingOf, StrictDecoder, startsWith } from './decode-text.ts'
import { filePieces, PIECE_BYTES } from './file-pieces.ts'
import { AS_RECORDS, invalidData, listSome, type Place } from './invalid-data.ts'
import { jsonRecords } from './json-records.ts'
import { headsOf, NestedFields, nestedNames, withNestedNames } from './nested-fields.ts'
import { extractionAdvice, nestedLists } from './nested-lists.ts'
import type { NamedColumns, RawRecord } from './raw-record.ts'
import { requireWithinLimits } from './record-limits.ts'
import { columnsRead, expectedFields, type Fields, normalised, type RecordSchema, schemaOf } from './record-schema.ts'
import { type RowMarks, requireKnownSplit, splitColumn, splitColumns, splitOfRecord } from './row-marks.ts'
import { areSplits, type SplitName } from './split-names.ts'
import { isCompared, isHarmless } from './unread-columns.ts'
import { isVertexRecord } from './vertex-records.ts'

// The one way into a data file: decompress, decode, parse records.

export interface ReadSettings {
  fields?: Fields | undefined
  /** The names of the columns of tables without a header. @default tables have one */
  columns?: string[] | undefined
  /** `text` takes JSON and CSV files for plain text, as in a corpus of source code. */
  format?: 'text' | undefined
  /** What becomes of the rows that a spreadsheet hides. @default they are read and counted, so that training can ask */
  hiddenRows?: 'skip' | 'read' | undefined
  /** The share of the examples that may be lost without a question. It changes nothing in how files are read. */
  maxSkipped?: number | undefined
  /** Whether a record with `text` is an example if it also has an answer, such as `label`. */
  trainLabels?: boolean | undefined
  /** How `readExamples` and `readDocuments` treat personal details. @default nothing is scanned */
  redaction?: Redaction | undefined
}

export interface DataFile extends CorpusDocument, RowMarks, Pick<ReadSettings, 'hiddenRows'> {
  format: 'text' | 'json' | 'csv' | 'parquet' | 'xlsx' | 'binary'
  compression?: 'gzip' | 'zstd' | undefined
  encoding?: Encoding | undefined
  /** Whether the file is plain text whose start needs no decoding, so that `isVerbatim` is worth asking. */
  startsVerbatim?: boolean
  /** The split whose rows are read. @default all rows */
  split?: SplitName
}

export interface DataRecord extends Pick<RawRecord, 'doubt'> {
  values: Readonly<Record<string, unknown>>
  schema: RecordSchema
  place: Place
  /** The record's fields that the schema does not use, and that the user may miss. */
  unread: readonly string[]
}

type OnRead = (bytes: number) => void

/** Finds out from its first bytes and its name what a file holds. @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID` */
export async function sniffFile(document: CorpusDocument, settings: ReadSettings): Promise<DataFile> {
  const raw = await headOf(document)
  if (startsWith(raw, 'PAR1')) return { ...document, format: 'parquet' }
  if (startsWith(raw, 'PK\x03\x04') && /\.xls[xm]$/i.test(document.name))
    return { ...document, format: 'xlsx', hiddenRows: settings.hiddenRows }
  const isZstd = startsWith(raw, '\x28\xb5\x2f\xfd') || startsWith(raw, '\x50\x2a\x4d\x18')
  const compression = startsWith(raw, '\x1f\x8b') ? 'gzip' : isZstd ? 'zstd' : undefined
  const head = compression ? await headOf({ ...document, compression }) : raw
  const encoding = encodingOf(head)
  if (!encoding) return { ...document, format: 'binary' }
  const text = new TextDecoder(encoding, { ignoreBOM: true }).decode(head, { stream: true })
  if (text.startsWith('version https://git-lfs')) {
    throw invalidData({ path: document.path }, 'is a Git LFS pointer, not the data: run `git lfs pull`')
  }
  const format = settings.format ?? formatOf(document, text, settings)
  const startsVerbatim = format === 'text' && !compression && encoding === 'utf-8' && !/^\ufeff|[\r\ufffd]/.test(text)
  return { ...document, format, compression, encoding, startsVerbatim }
}

/** Finds the schema for a header's names, after adding the nested names that its columns may hold. */
const schemaFor = (names: readonly string[], settings: ReadSettings, isVertex = false): RecordSchema | undefined =>
  schemaOf(withNestedNames(names, settings), { ...settings, isVertex })

export const recordSchema = (record: RawRecord, settings: ReadSettings): RecordSchema | undefined =>
  schemaOf(fieldNames(record), { ...settings, isVertex: isVertexRecord(record.value) })

function namedColumns(settings: ReadSettings): NamedColumns | undefined {
  const { columns: names = [] } = settings
  const isHeader = (cells: readonly string[]): boolean => {
    const schema = schemaFor(cells, settings)
    const isSame = cells.filter(Boolean).map(normalised).join() === names.map(normalised).join()
    // A single known name, such as "text", may be a cell of the data.
    return isSame || (schema !== undefined && columnsRead(schema).length > 1)
  }
  return names.length > 0 ? { names, isHeader } : undefined
}

function formatOf({ name, isNamed }: CorpusDocument, head: string, settings: ReadSettings): DataFile['format'] {
  const plain = name.replace(/\.(gz|zstd?)$/i, '')
  if (/\.(jsonl?|ndjson|jsonlines)$/i.test(plain)) return 'json'
  if (/\.[ct]sv$/i.test(plain)) return 'csv'
  // Notepad appends .txt to any name, and Excel's "Unicode Text" is a table in a .txt file.
  if (/^\s*\[?\s*\{\s*"/.test(head)) {
    const keys = Array.from(head.matchAll(/"([^"\n]{1,200})"\s*:/g), match => match[1]!)
    const isChat = /^\s*\[\s*\{\s*"(role|from|content)"/.test(head) && /"(role|from)"\s*:\s*"(user|human)"/.test(head)
    return isChat || schemaFor(keys, settings, keys.includes('parts')) ? 'json' : 'text'
  }
  if (isNamed && (settings.columns?.length ?? 0) > 1) return 'csv'
  const cells = head
    .split(/[\r\n]/, 1)[0]!
    .replaceAll('"', '')
    .split(/[\t,;]/)
  const isHeader = cells.length > 1 && cells.every(cell => cell.length < 40 && !cell.startsWith(' '))
  return isHeader && schemaFor(cells, settings) ? 'csv' : 'text'
}

async function headOf(file: Omit<DataFile, 'format'>): Promise<Uint8Array> {
  const head = new Uint8Array(file.compression ? PIECE_BYTES : Math.min(PIECE_BYTES, file.bytes))
  let filled = 0
  for await (const piece of readBytes(file)) {
    head.set(piece.subarray(0, head.length - filled), filled)
    filled += piece.length
    if (filled >= head.length) break
  }
  return head.subarray(0, filled)
}

async function* readBytes(file: Omit<DataFile, 'format'>, onRead?: OnRead): AsyncGenerator<Uint8Array> {
  const { path, compression, bytes } = file
  const source = new Corpus([file])
  try {
    if (compression) yield* (await import('./node-readers.ts')).decompress(source, { path, compression, onRead })
    else yield* filePieces(source, { start: 0, end: bytes }, onRead)
  } finally {
    source.close()
  }
}

/**
 * Yields a file's decoded text in pieces.
 * @param onRead is called with the bytes of the file that have been read
 * @throws MurmurError `DATA_INVALID`
 */
export async function* readText(file: DataFile, onRead?: OnRead, decoder = decoderOf(file)): AsyncGenerator<string> {
  for await (const piece of readBytes(file, onRead)) {
    const text = decoder.decode(piece)
    if (text !== '') yield text
  }
  decoder.decode()
}

const decoderOf = ({ path, encoding = 'utf-8' }: DataFile): StrictDecoder =>
  new StrictDecoder(encoding, problem => invalidData({ path }, problem))

/**
 * Whether decoding changes nothing in the whole file, so that its bytes can be read in place.
 * @param onPiece is awaited after each piece, with the bytes that have been read
 * @throws MurmurError `DATA_INVALID`
 */
export async function isVerbatim(file: DataFile, onPiece?: (bytes: number) => Promise<void>): Promise<boolean> {
  if (!file.startsVerbatim) return false
  const decoder = decoderOf(file)
  let read = 0
  const onRead: OnRead = bytes => {
    read = bytes
  }
  for await (const _ of readText(file, onRead, decoder)) {
    if (decoder.hasReturns) return false
    await onPiece?.(read)
  }
  return true
}

/**
 * Yields a file's records whatever their fields, and adds the nested fields that `data.fields` names. @throws
 * MurmurError `DATA_INVALID`
 */
export async function* readRawRecords(
  file: DataFile,
  settings: ReadSettings,
  onRead?: OnRead,
): AsyncGenerator<RawRecord> {
  const nested = new NestedFields(settings)
  for await (const record of parsedRecords(file, settings, onRead)) yield nested.addTo(record)
}

async function* parsedRecords(file: DataFile, settings: ReadSettings, onRead?: OnRead): AsyncGenerator<RawRecord> {
  const { path, format, encoding, hiddenRows } = file
  const recognises = (names: readonly string[]): boolean => schemaFor(names, settings) !== undefined
  const divides = (names: readonly string[]): boolean => areSplits(names, path, settings)
  if (format === 'json') return yield* jsonRecords(readText(file, onRead), { path, recognises, divides })
  const { csvRecords, parquetRecords, xlsxRecords } = await import('./node-readers.ts')
  const named = namedColumns(settings)
  if (format === 'csv') {
    const head = new TextDecoder(encoding).decode(await headOf(file))
    return yield* csvRecords(readText(file, onRead), { path, head, recognises, named })
  }
  const source = new Corpus([file])
  const select = (names: readonly string[]): string[] => {
    const schema = schemaFor(names, settings, true)
    if (!schema) return []
    const compared = schema.name === 'data.fields' ? [] : names.filter(isCompared)
    const wanted = columnsRead(schema).concat(schema.rating ?? [], splitColumns(names, schema), compared)
    return [...wanted, ...headsOf(names, settings)].filter(name => names.includes(name))
  }
  try {
    const records =
      format === 'xlsx'
        ? xlsxRecords(source, { path, recognises, named, divides, hiddenRows })
        : parquetRecords(source, { path, onRead, select })
    for await (const record of records) {
      requireWithinLimits(record.value, record.place)
      yield record
    }
  } finally {
    source.close()
  }
}

/**
 * Yields a file's records, each with the schema by which it is read.
 * @throws MurmurError `DATA_INVALID` for unknown fields, and for documents and examples in one file; see
 * `ColumnQuestions`
 */
export async function* readRecords(
  file: DataFile,
  settings: ReadSettings,
  onRead?: OnRead,
  { asks = true }: { asks?: boolean } = {},
): AsyncGenerator<DataRecord> {
  const questions = asks ? new ColumnQuestions(settings, file.format) : undefined
  let last: { key: string; schema: RecordSchema } | undefined
  for await (const record of readRawRecords(file, settings, onRead)) {
    const key = fieldNames(record).join('\0')
    const schema = key === last?.key ? last.schema : recordSchema(record, settings)
    if (!schema) throw unknownFields(record, file, settings)
    if (last && !last.schema.columns.text !== !schema.columns.text) {
      throw invalidData(record.place, `expected ${last.schema.name} as in the records before, found ${schema.name}`)
    }
    last = { key, schema }
    if (file.split && splitOfRecord(record, schema, file) !== file.split) continue
    requireKnownSplit(record, schema, file)
    const values = record.value as DataRecord['values']
    const names = fieldNames(record)
    const read = [...columnsRead(schema), ...headsOf(names, settings), file.splits && splitColumn(record, schema, file)]
    const unread = names.filter(name => !read.includes(name) && !isHarmless(name, values, schema))
    const found = { values, schema, place: record.place, unread, doubt: record.doubt }
    questions?.check(found)
    yield { ...found, unread: unread.concat(record.unread ?? []) }
  }
  questions?.end()
}

export const fieldNames = ({ value }: RawRecord): string[] => (isMapping(value) ? Object.keys(value) : [])

/** Returns advice for a table whose first row may have been mistaken for its header. */
export const headerAdvice = ({ format }: DataFile, settings: ReadSettings): string =>
  (format === 'csv' || format === 'xlsx') && !namedColumns(settings)
    ? ". If the table has no header, name its columns in order, as in --set 'data.columns=[prompt, completion]'"
    : ''

export function unknownFields(record: RawRecord, file: DataFile, settings: ReadSettings): MurmurError {
  const { fields } = settings
  const nested = nestedNames(record.value)
  const names = fieldNames(record)
  if (names.includes('columns') && names.includes('data'))
    return invalidData(record.place, `found column names and rows in separate lists. ${AS_RECORDS}`)
  const found = names.length > 0 ? `the fields ${listSome(names, 8)}` : 'no fields'
  const lists = file.format === 'json' ? nestedLists(record.value) : []
  // Items that only have a text may as well be the turns of a conversation.
  const [examples, ...others] = lists.filter(({ first }) => {
    const schema = schemaFor(Object.keys(first), settings)
    return schema && !schema.columns.text
  })
  // Of several lists, such as a data set's splits, the first may be the wrong one.
  if (examples && others.every(({ key }) => key === examples.key))
    return invalidData(
      record.place,
      `its records lie in the nested list ${listSome([examples.key])}: ${extractionAdvice(examples.key)}`,
    )
  const more = nested.length > 0 ? `. Its nested fields are ${listSome(nested, 8)}` : ''
  const list = lists[0]
    ? `. If the records are those in ${listSome([lists[0].key])}, first ${extractionAdvice(lists[0].key)}`
    : ''
  return invalidData(
    record.place,
    `found ${found}; expected ${expectedFields(fields)}${fields ? '' : ', or read plain text with --set data.format=text'}${more}${list}${headerAdvice(file, settings)}`,
  )
}
