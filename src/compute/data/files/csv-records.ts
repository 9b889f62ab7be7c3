import { pipeline } from 'node:stream'
import { CsvError, type Info, parse } from 'csv-parse'
import { parse as parseAll } from 'csv-parse/sync'
import { ambiguousData, invalidData, type Place, plural } from './invalid-data.ts'
import {
  MAX_RECORD_CHARACTERS,
  type NamedColumns,
  type RawRecord,
  RECORD_TOO_LONG,
  type Recognises,
} from './raw-record.ts'

/** The last line in which a header is looked for. Spreadsheets may have a title and notes above it. */
export const MAX_HEADER_LINE = 30

export interface CsvInit {
  path: string
  /** The start of the text, in which the header is looked for. */
  head: string
  recognises: Recognises
  named?: NamedColumns | undefined
}

interface Parsed {
  record: string[]
  raw: string
}

interface Header {
  names: string[]
  delimiter: string
  /** Whether the header's names have spaces around them, so that those around cells are layout too, and not data. */
  isPadded: boolean
  /** The number of lines above the header. */
  above: number
  /** Whether the names come from `data.columns`, and take no line. */
  isNamed?: boolean
}

/**
 * The rows of a CSV or TSV file. Its header is the first row with known column names, which also settles the delimiter.
 * @throws MurmurError `DATA_INVALID` with the line at which the broken row starts
 */
export async function* csvRecords(text: AsyncIterable<string>, init: CsvInit): AsyncGenerator<RawRecord> {
  const { path } = init
  const header = namedHeader(init) ?? findHeader(init)
  const first = header.above + (header.isNamed ? 1 : 2)
  // Kept by the parser's callback: after an error, the stream drops the rows that it had buffered.
  let line = first
  const parser = parse<{ cells: string[]; line: number }, Parsed>({
    delimiter: header.delimiter,
    record_delimiter: '\n',
    relax_quotes: true,
    raw: true,
    columns: false as never, // its types allow another kind of record only beside this option
    relax_column_count: true,
    trim: header.isPadded,
    max_record_size: MAX_RECORD_CHARACTERS,
    on_record: ({ record: cells, raw }: Parsed, { lines }: Info) => {
      // Stray quotes are tolerated within a line. Across lines they would join rows in silence.
      if (first + lines > line + 1) parseAll(raw, { delimiter: header.delimiter, trim: header.isPadded })
      const row = { cells, line }
      line = first + lines
      return row
    },
  })
  try {
    // `pipeline` demands a callback, which can be empty because errors also reach this loop.
    for await (const row of pipeline(withoutLines(text, first - 1), parser, () => {})) {
      const record = recordOf(row.cells, header, { path, line: row.line })
      if (record) yield record
    }
  } catch (cause) {
    if (!(cause instanceof CsvError)) throw cause
    const problem =
      cause.code === 'CSV_MAX_RECORD_SIZE' ? RECORD_TOO_LONG : 'the quotes of the row that starts here do not match'
    throw invalidData({ path, line }, problem, cause)
  }
}

/**
 * Turns a row into a record. Returns undefined for an empty row, and for a repeated header, as in concatenated files.
 */
function recordOf(
  given: readonly string[],
  { names, delimiter, isNamed }: Header,
  place: Place,
): RawRecord | undefined {
  const cells = given.map(cell => cell.trim())
  if (cells.every(cell => cell === '') || names.every((name, i) => name === cells[i])) return undefined
  if (names.slice(cells.length).some(Boolean) || cells.slice(names.length).some(cell => cell !== '')) {
    throw invalidData(
      place,
      `found ${plural(cells.length, 'cell')} where ${isNamed ? 'data.columns' : 'the header'} has ${names.length}: ${isNamed ? 'name every column, and ' : ''}put a cell that contains ${JSON.stringify(delimiter)} or a line break in double quotes`,
    )
  }
  // pandas writes its row numbers first, without a name.
  const isIndex = (i: number): boolean => i === 0 && /^\d+$/.test(cells[0]!)
  const unread = names.flatMap((name, i) =>
    name === '' && cells[i] && !isIndex(i) ? `the unnamed column ${i + 1}` : [],
  )
  return {
    unread,
    ...(given.some(cell => holdsRows(cell, delimiter, names.length)) && { doubt: 'joined' }),
    value: Object.fromEntries(names.flatMap((name, i) => (name === '' ? [] : [[name, given[i]]]))),
    place,
  }
}

/** Whether a cell would complete its row and go on with whole ones, were its quotes text. Commas before a space or thousands are prose. */
function holdsRows(cell: string, delimiter: string, columns: number): boolean {
  if (columns < 2 || !cell.includes('\n')) return false
  const [first, ...inner] = cell.split('\n').map(
    line =>
      line
        .split(delimiter)
        .slice(1)
        .filter(rest => /^(?!\d{3}\b)\S/.test(rest)).length,
  )
  const last = inner.pop()!
  return (
    first! + last >= columns - 1 &&
    [first!, last].every(count => count < columns) &&
    inner.every(count => count === columns - 1)
  )
}

const isTsv = (path: string): boolean => /\.tsv(\.|$)/i.test(path)

const delimitersOf = (path: string): string => (isTsv(path) ? '\t,;|' : ',;\t|')

/**
 * Builds a header from `data.columns`, or returns undefined if the table has its own. Unless the rows show their
 * delimiter, it is the one that gives most of them a cell for each name.
 * @throws MurmurError `DATA_INVALID`
 */
function namedHeader({ path, head, named }: CsvInit): Header | undefined {
  if (!named) return undefined
  const names = [...named.names]
  requireDistinct(names, { path })
  // Excel takes the delimiter from such a line.
  const stated = /^"?sep=(.)"?[\r\n]/.exec(head)?.[1]
  const above = stated ? 1 : 0
  const text = head
    .split(/\r\n?|\n/)
    .slice(above)
    .join('\n')
  const tables = Array.from(stated ?? delimitersOf(path), delimiter => {
    const rows = firstRows(text, delimiter)
    const fits = (row: string[]): boolean =>
      row.length >= names.length && row.slice(names.length).every(cell => !cell.trim())
    return { delimiter, rows, first: rows[0] ?? [], fitting: rows.filter(fits).length }
  })
  if (tables.some(({ first }) => named.isHeader(first.map(cell => cell.trim())))) return undefined
  const shown = tables.find(table => showsDelimiter(table, path, names.length))
  if (shown) return { names, delimiter: shown.delimiter, above, isPadded: false, isNamed: true }
  const ranked = tables.toSorted((a, b) => b.fitting - a.fitting || b.first.length - a.first.length)
  const [best, second] = names.length > 1 ? ranked : tables.slice(0, 1)
  const { delimiter, fitting } = best!
  if (fitting > 0 && second?.fitting === fitting && delimiter !== '\t') {
    const [one, other] = [delimiter, second.delimiter].map(each => JSON.stringify(each))
    throw ambiguousData({ path }, `its cells may be divided by ${one} or by ${other}: add a header line, which tells`)
  }
  return { names, delimiter, above, isPadded: false, isNamed: true }
}

/**
 * Whether rows are divided by a delimiter, although it may give them more cells than there are names. Another delimiter
 * can fit the names by chance, as a decimal comma in a further column does, and would then train on the wrong text.
 */
function showsDelimiter(
  { delimiter, rows }: { delimiter: string; rows: string[][] },
  path: string,
  names: number,
): boolean {
  if (delimiter === '\t' && isTsv(path)) return rows.some(row => row.length > 1)
  const width = rows[0]?.length ?? 0
  if (names < 2 || width <= names || rows.some(row => row.length !== width)) return false
  const hasDecimalComma = (row: string[]): boolean => row.some(cell => /^\s*[-+]?[\d.]+,\d+\s*%?$/.test(cell))
  return delimiter === '\t' || (delimiter === ';' && rows.every(hasDecimalComma))
}

function firstRows(text: string, delimiter: string): string[][] {
  const lenient = { relax_quotes: true, relax_column_count: true, skip_records_with_error: true }
  return parseAll(text, { delimiter, ...lenient, skip_records_with_empty_values: true, to: MAX_HEADER_LINE })
}

function findHeader({ path, head, recognises }: CsvInit): Header {
  const delimiters = delimitersOf(path)
  const rows = head.split(/\r\n?|\n/, MAX_HEADER_LINE).map((line, above) =>
    widest(
      [...delimiters].map(delimiter => ({
        names: namesIn(line, delimiter),
        delimiter,
        above,
        isPadded: line.includes(`${delimiter} `),
      })),
    ),
  )
  // Without known names, the likeliest header lets the caller say which columns there are.
  const header =
    rows.find(({ names }) => recognises(names)) ??
    rows.find(({ names }) => names.filter(Boolean).length > 1) ??
    rows[0]!
  if (recognises(header.names)) requireDistinct(header.names, { path, line: header.above + 1 })
  return header
}

/** @throws MurmurError `DATA_INVALID` if two columns have the same name */
export function requireDistinct(columns: readonly string[], place: Place): void {
  const names = columns.map(name => name.trim().toLowerCase())
  const twice = names.find((name, i) => name !== '' && names.indexOf(name) !== i)
  if (twice) throw invalidData(place, `two columns are named ${JSON.stringify(twice)}`)
}

const widest = (headers: readonly Header[]): Header =>
  headers.reduce((best, each) => (each.names.length > best.names.length ? each : best))

function namesIn(line: string, delimiter: string): string[] {
  try {
    return parseAll(line, { delimiter, trim: true })[0]?.map(name => name.trim()) ?? []
  } catch {
    return [] // quoted for another delimiter
  }
}

async function* withoutLines(text: AsyncIterable<string>, count: number): AsyncGenerator<string> {
  let left = count
  for await (let piece of text) {
    for (; left > 0 && piece.includes('\n'); left--) piece = piece.slice(piece.indexOf('\n') + 1)
    if (left === 0 && piece !== '') yield piece
  }
}
