import { MurmurError } from '../../../core/errors.ts'
import type { CorpusDocument, SkippedFile } from '../documents/corpus-document.ts'
import {
  type DataFile,
  fieldNames,
  headerAdvice,
  type ReadSettings,
  readRawRecords,
  recordSchema,
  sniffFile,
  unknownFields,
} from './data-file.ts'
import { NOT_TEXT, SAVE_AS_UTF8 } from './decode-text.ts'
import { invalidData, listSome, plural } from './invalid-data.ts'
import type { RawRecord } from './raw-record.ts'
import {
  columnsRead,
  contentFields,
  extraColumns,
  type Fields,
  findColumn,
  type RecordSchema,
} from './record-schema.ts'
import { namesSplit, type RowMarks } from './row-marks.ts'
import { surveyRows } from './survey-rows.ts'
import { isLargeObject } from './too-long-json.ts'

export interface SurveyedFile extends DataFile {
  /** The schema of the file's first record; absent for plain text. */
  schema?: RecordSchema
  /** The fields of the first record that are not read. */
  ignored?: string[]
}

/** The result of surveying data files: which are trained on, and whether as documents or as examples. */
export interface Survey {
  /** The loss counts every token of a document, but only the answers of an example. */
  content: 'documents' | 'examples'
  files: SurveyedFile[]
  skipped: SkippedFile[]
  /** What would make skipped data usable. */
  advice?: string | undefined
}

/** Why a file cannot be trained on: in short where it is skipped, and as an error where the user named it. */
interface Unusable {
  reason: string
  error: MurmurError
}

const OTHER_ENCODING = 'binary or not UTF-8'

/** The reasons for which a file that may hold data is skipped, the most telling first. */
export const LOST_REASONS = ['Arrow', 'spreadsheet', 'one large object', OTHER_ENCODING, 'unknown fields']

/**
 * Looks at the start of each file. One that cannot be trained on is refused if the user named it, and skipped if a folder holds it.
 * @throws MurmurError `DATA_INVALID`, `CORPUS_MISSING`
 */
export async function surveyFiles(documents: readonly CorpusDocument[], settings: ReadSettings): Promise<Survey> {
  let usable: SurveyedFile[] = []
  const skipped: (SkippedFile & Unusable)[] = []
  const skip = ({ path, isNamed }: CorpusDocument, why: Unusable): void => {
    if (isNamed) throw why.error
    skipped.push({ path, ...why })
  }
  for (const document of documents) {
    const found = await surveyFile(document, settings)
    if ('error' in found) skip(document, found)
    else usable.push(found)
  }
  const [lost] = LOST_REASONS.flatMap(wanted => skipped.filter(({ reason }) => reason === wanted))
  if (isDataSet(usable, skipped)) {
    for (const file of usable.filter(isCard))
      skip(file, {
        reason: 'describes the data',
        error: invalidData({ path: file.path }, 'only describes the data, and no other file can be read'),
      })
    usable = usable.filter(file => !isCard(file))
  }
  if (usable.length === 0)
    throw (lost ?? skipped.find(({ reason }) => reason !== 'binary') ?? skipped[0])?.error ?? noFiles()
  const examples = usable.filter(hasExamples)
  for (const file of examples.length > 0 ? usable.filter(each => !hasExamples(each)) : []) {
    const problem = `holds documents, but ${examples[0]!.path} holds examples: a peer trains on one kind`
    skip(file, { reason: 'documents beside examples', error: invalidData({ path: file.path }, problem) })
  }
  return {
    content: examples.length > 0 ? 'examples' : 'documents',
    files: examples.length > 0 ? examples : usable,
    skipped: skipped.map(({ path, reason }) => ({ path, reason })),
    advice: lost?.error.message,
  }
}

const isCard = ({ name, format, isNamed }: DataFile): boolean =>
  format === 'text' && !isNamed && /(^|\/)(README|LICEN[CS]E|CITATION|NOTICE)(\.\w+)?$/i.test(name)

/** Whether the only plain text is about other files. Beside examples, all documents are skipped anyway. */
const isDataSet = (usable: readonly SurveyedFile[], skipped: readonly SkippedFile[]): boolean =>
  usable.every(file => isCard(file) || file.schema?.columns.text) && (skipped.length > 0 || !usable.every(isCard))

const hasExamples = ({ schema }: SurveyedFile): boolean => schema !== undefined && !schema.columns.text

const noFiles = (): MurmurError => new MurmurError({ code: 'CORPUS_MISSING', message: 'No file is left to train on' })

async function surveyFile(document: CorpusDocument, settings: ReadSettings): Promise<SurveyedFile | Unusable> {
  const { path } = document
  const file = await sniffFile(document, settings)
  if (file.format === 'text') return file
  if (file.format === 'binary') return binaryFile(path)
  try {
    for await (const record of readRawRecords(file, settings)) {
      const schema = recordSchema(record, settings)
      if (!schema) return { reason: 'unknown fields', error: unknownFields(record, file, settings) }
      return {
        ...file,
        ...(await rowMarks(file, record, schema, settings)),
        schema,
        ignored: fieldNames(record).filter(name => !columnsRead(schema).includes(name)),
      }
    }
  } catch (error) {
    // Folders hold all kinds of .json files that are not data; in other formats a broken record is a fault.
    if (error instanceof MurmurError && !error.details.ambiguous && /\.json$/i.test(path))
      return { reason: whyNoJson(error), error }
    throw error
  }
  return { reason: 'no records', error: invalidData({ path }, `has no records${headerAdvice(file, settings)}`) }
}

function whyNoJson(error: MurmurError): string {
  if (error.message.endsWith(SAVE_AS_UTF8)) return OTHER_ENCODING
  return isLargeObject(error) ? 'one large object' : 'not JSON records'
}

/** Caches the marks of files, because a start surveys its files several times. */
const knownMarks = new Map<string, RowMarks>()
const MOST_KNOWN = 10_000

/** Finds a file's splits and ratings. This reads the whole file, if its first record has a split or a rating. */
async function rowMarks(
  file: DataFile,
  first: RawRecord,
  schema: RecordSchema,
  settings: ReadSettings,
): Promise<RowMarks> {
  if (!(schema.rating || namesSplit(first, schema))) return {}
  // Not imported, because browser peers bundle this too.
  const changed = file.file?.lastModified ?? process.getBuiltinModule('node:fs').statSync(file.path).ctimeMs
  const key = JSON.stringify([
    file.path,
    file.bytes,
    file.hiddenRows,
    changed,
    schema,
    settings.fields,
    settings.columns,
  ])
  const marks = knownMarks.get(key) ?? (await surveyRows(readRawRecords(file, settings), schema, file.path))
  if (knownMarks.size < MOST_KNOWN) knownMarks.set(key, marks)
  return marks
}

function binaryFile(path: string): Unusable {
  if (/\.arrow$/i.test(path)) {
    const folder = path.replace(/[\\/][^\\/]*$/, '')
    const line = `datasets.load_from_disk(${JSON.stringify(folder)}).to_parquet(${JSON.stringify(`${folder}.parquet`)})`
    return {
      reason: 'Arrow',
      error: invalidData({ path }, `is an Arrow file: convert each split in Python, with ${line}`),
    }
  }
  if (/\.(xls[xmb]?|ods|numbers)$/i.test(path) && !/[\\/]~\$/.test(path)) {
    const problem = 'is a spreadsheet that cannot be read: save it as CSV UTF-8, or as .xlsx without a password'
    return { reason: 'spreadsheet', error: invalidData({ path }, problem) }
  }
  if (/\.(txt|md|[ct]sv|jsonl?|ndjson)(\.(gz|zstd?))?$/i.test(path))
    return { reason: OTHER_ENCODING, error: invalidData({ path }, NOT_TEXT) }
  const problem =
    'is a binary file: expected text in UTF-8, JSONL, JSON, CSV or TSV, plain or in gzip or zstd, or Parquet or .xlsx'
  const hint = /\.(png|jpe?g)$/i.test(path) ? '. To classify folders of images, pass --set model.kind=cnn' : ''
  return { reason: 'binary', error: invalidData({ path }, problem + hint) }
}

/**
 * Refuses a `data.fields` that fits none of its own author's files. At other sites, known formats stand in for it.
 * @throws MurmurError `DATA_INVALID`
 */
export function requireFields({ files }: Survey, fields: Fields | undefined): void {
  const namesIn = ({ schema, ignored = [] }: SurveyedFile): string[] =>
    schema ? [...columnsRead(schema), ...ignored] : []
  const roles = files.some(({ schema }) => schema?.name === 'data.fields') ? undefined : contentFields(fields)
  const missing = extraColumns(fields).filter(name => !files.some(file => findColumn(namesIn(file), name)))
  if (!roles && missing.length === 0) return
  const first = files[0]!
  const found = first.schema ? `the fields ${listSome(namesIn(first), 12)}` : 'plain text'
  throw invalidData(
    { path: first.path },
    `found ${found}, but data.fields names ${listSome(Object.values(roles ?? missing).flat(), 12)}`,
  )
}

export const skipWarnings = (skipped: readonly SkippedFile[]): string[] =>
  [...Map.groupBy(skipped, ({ reason }) => reason)].map(
    ([reason, group]) =>
      `Skipped ${plural(group.length, 'file')} (${reason}): ${listSome(group.map(({ path }) => path))}`,
  )

/** What the user should know about files that are left out, a line each. */
export const surveyWarnings = ({ skipped, advice }: Survey): string[] => skipWarnings(skipped).concat(advice ?? [])
