import type { Corpus } from '../corpus.ts'
import { MAX_HEADER_LINE, requireDistinct } from './csv-records.ts'
import type { RawRecord, Recognises } from './raw-record.ts'
import { isTrainingSplit, splitOfName } from './split-names.ts'
import type { Sheet } from './xlsx-sheets.ts'

interface XlsxInit {
  path: string
  recognises: Recognises
  /** Whether sheets of these names are splits. */
  divides(names: readonly string[]): boolean
  isEarlier: boolean
}

interface Table {
  sheet: Sheet
  /** The number of the header's row. */
  header: number
}

/**
 * The rows of every visible sheet with known column names.
 * @param init `isEarlier` leaves out test and validation sheets, as `data.reader: 3` asks
 * @throws MurmurError `DATA_INVALID`
 */
export async function* xlsxRecords(
  source: Pick<Corpus, 'bytes' | 'read'>,
  { path, recognises, divides, isEarlier }: XlsxInit,
): AsyncGenerator<RawRecord> {
  const { xlsxSheets } = await import('./xlsx-sheets.ts')
  const sheets = (await xlsxSheets(source, path, isEarlier)).filter(({ rows }) => rows.size > 0)
  const known = tablesIn(sheets, recognises)
  const training = known.filter(
    ({ sheet }) => !isEarlier || (splitOfName(sheet.name, { isEarlier }) ?? 'train') === 'train',
  )
  // Without known names, the likeliest header lets the caller say which columns there are.
  const likely = [...tablesIn(sheets, names => names.length > 1), ...tablesIn(sheets, () => true)].slice(0, 1)
  const tables = [training, known].find(({ length }) => length > 0) ?? likely
  const unread = sheets
    .filter(sheet => !tables.some(table => table.sheet === sheet))
    .map(({ name }) => `the sheet ${name}`)
  const unnamed = tables.some(({ sheet }) => isTrainingSplit(sheet.name)) ? 'other' : 'train'
  const isDivided = divides(tables.map(({ sheet }) => sheet.name))
  for (const table of tables) {
    const split = isDivided ? (splitOfName(table.sheet.name) ?? unnamed) : 'train'
    for (const record of recordsOf(table, path, unread)) yield { ...record, split }
  }
}

function tablesIn(sheets: readonly Sheet[], isHeader: Recognises): Table[] {
  return sheets.flatMap(sheet => {
    const first = sheet.rows.entries().take(MAX_HEADER_LINE)
    const [header] = first.find(([, cells]) => isHeader(Object.values(cells))) ?? []
    return header === undefined || sheet.isHidden ? [] : { sheet, header }
  })
}

function* recordsOf({ sheet, header }: Table, path: string, unread: readonly string[]): Generator<RawRecord> {
  const names = sheet.rows.get(header)!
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
