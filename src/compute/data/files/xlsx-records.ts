import type { Corpus } from '../documents/corpus.ts'
import { MAX_HEADER_LINE, requireDistinct } from './csv-records.ts'
import { invalidData, plural } from './invalid-data.ts'
import type { NamedColumns, RawRecord, Recognises } from './raw-record.ts'
import { isTrainingSplit, splitOfName } from './split-names.ts'
import type { Sheet } from './xlsx-sheets.ts'

interface XlsxInit {
  path: string
  recognises: Recognises
  named?: NamedColumns | undefined
  hiddenRows?: 'skip' | 'read' | undefined
  /** Whether sheets of these names are splits. */
  divides(names: readonly string[]): boolean
}

interface Table {
  sheet: Sheet
  /** The number of the header's row; 0 if it has none. */
  header: number
  /** The columns' names, by their letters. */
  names: Record<string, string>
}

/**
 * The rows of every visible sheet with known column names.
 * @throws MurmurError `DATA_INVALID`
 */
export async function* xlsxRecords(
  source: Pick<Corpus, 'bytes' | 'read'>,
  { path, recognises, named, divides, hiddenRows }: XlsxInit,
): AsyncGenerator<RawRecord> {
  const { xlsxSheets } = await import('./xlsx-sheets.ts')
  const sheets = (await xlsxSheets(source, path)).filter(({ rows }) => rows.size > 0)
  const known = named ? namedTables(sheets, named, path) : tablesIn(sheets, recognises)
  // Without known names, the likeliest header lets the caller say which columns there are.
  const likely = [...tablesIn(sheets, names => names.length > 1), ...tablesIn(sheets, () => true)].slice(0, 1)
  const tables = known.length > 0 ? known : likely
  const unread = sheets
    .filter(sheet => !tables.some(table => table.sheet === sheet))
    .map(({ name }) => `the sheet ${name}`)
  const unnamed = tables.some(({ sheet }) => isTrainingSplit(sheet.name)) ? 'other' : 'train'
  const isDivided = divides(tables.map(({ sheet }) => sheet.name))
  for (const table of tables) {
    const split = isDivided ? (splitOfName(table.sheet.name) ?? unnamed) : 'train'
    for (const record of recordsOf(table, path, unread)) {
      if (record.doubt && hiddenRows === 'skip') continue
      yield { ...record, split, ...(hiddenRows && { doubt: undefined }) }
    }
  }
}

function tablesIn(sheets: readonly Sheet[], isHeader: Recognises): Table[] {
  return sheets.flatMap(sheet => {
    const first = sheet.rows.entries().take(MAX_HEADER_LINE)
    const found = first.find(([, cells]) => isHeader(Object.values(cells)))
    return !found || sheet.isHidden ? [] : { sheet, header: found[0], names: found[1] }
  })
}

const numberOf = (letters: string): number => [...letters].reduce((sum, each) => 26 * sum + parseInt(each, 36) - 9, 0)

const lettersOf = (number: number): string =>
  number > 0 ? lettersOf(Math.floor((number - 1) / 26)) + (((number - 1) % 26) + 10).toString(36).toUpperCase() : ''

/**
 * Applies `data.columns` to sheets. The names begin at column A, or further right if they then fit exactly.
 * @throws MurmurError `DATA_INVALID`
 */
function namedTables(sheets: readonly Sheet[], { names, isHeader }: NamedColumns, path: string): Table[] {
  return sheets.flatMap(sheet => {
    const [[row, cells] = [0, {}]] = sheet.rows
    if (sheet.isHidden) return []
    if (isHeader(Object.values(cells))) return { sheet, header: row, names: cells }
    const used = Array.from(new Set(sheet.rows.values().flatMap(Object.keys)), numberOf)
    const first = Math.min(...used)
    const last = Math.max(...used)
    const start = last > names.length ? first : 1
    if (last > names.length && last - first + 1 !== names.length) {
      const problem = `found cells in the columns ${lettersOf(first)} to ${lettersOf(last)} where data.columns has ${plural(names.length, 'name')}`
      throw invalidData({ path, sheet: sheet.name, row }, problem)
    }
    return { sheet, header: 0, names: Object.fromEntries(names.map((name, i) => [lettersOf(start + i), name])) }
  })
}

function* recordsOf({ sheet, header, names }: Table, path: string, unread: readonly string[]): Generator<RawRecord> {
  const columns = Object.entries(names)
  requireDistinct(Object.values(names), { path, sheet: sheet.name, row: header })
  for (const [row, cells] of sheet.rows) {
    if (row <= header || columns.every(([column, name]) => cells[column] === name)) continue
    yield {
      value: Object.fromEntries(columns.map(([column, name]) => [name.trim(), cells[column] ?? ''])),
      place: { path, sheet: sheet.name, row },
      doubt: sheet.hiddenRows.has(row) ? 'hidden' : undefined,
      unread: [
        ...unread,
        ...Object.keys(cells).flatMap(column => (column in names ? [] : `the unnamed column ${column}`)),
      ],
    }
  }
}
