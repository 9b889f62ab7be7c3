import { withNumbers } from '../chat/written-numbers.ts'
import { invalidData } from './invalid-data.ts'
import type { RawRecord } from './raw-record.ts'
import { columnsRead, findColumn, type RecordSchema } from './record-schema.ts'
import { isHeldOut, isSplitColumn, mayBeSplitColumn, type SplitName, splitOfName } from './split-names.ts'

/** How a file sets rows aside. One row cannot tell: a `label` of 0 is a bad rating only where no other row has a 2. */
export interface RowMarks {
  /** Rows in each split, if a column or the sheets name any. */
  splits?: Partial<Record<SplitName, number>>
  /** The column that names the splits. */
  splitBy?: string | undefined
  /** Whether the file's rating column has values for good and bad, rather than classes. */
  isRated?: boolean
  /** Whether all rows were seen, so that no column but `splitBy` names splits. */
  isSurveyed?: boolean
}

type Values = Readonly<Record<string, unknown>>

/** Normalises a cell so that each value has one spelling. A missing value is empty. */
export function wordOf(value: unknown): string {
  if (value && typeof value === 'object') return '?'
  const word = withNumbers(String(value ?? ''))
    .normalize('NFKC')
    .trim()
    .toLowerCase()
  if (/^(nan|null|#?n\/?a|)$/.test(word)) return ''
  const number = Number(word.replace(',', '.'))
  return Number.isNaN(number) ? word : String(number)
}

/** Whether a rating is good; undefined for any other value. */
export function verdictOf(value: unknown): boolean | undefined {
  const word = wordOf(value)
  if (/^(true|1|yes|good|thumbs?[ _-]?up|accept(ed)?|)$/.test(word)) return true
  return /^(false|0|-1|no|bad|thumbs?[ _-]?down|reject(ed)?)$/.test(word) ? false : undefined
}

/** Returns the columns that may name a record's split, the likeliest first. */
export const splitColumns = (names: readonly string[], schema: RecordSchema): string[] =>
  schema.split !== undefined
    ? [findColumn(names, schema.split || undefined) ?? []].flat()
    : names
        .filter(name => mayBeSplitColumn(name) && !columnsRead(schema).includes(name))
        .toSorted((a, b) => Number(isSplitColumn(b)) - Number(isSplitColumn(a)))

export const cellOf = ({ value }: RawRecord, column: string): unknown => (value as Values | null)?.[column]

/** Returns the split that a cell names: `other` if it is empty, and undefined if its column holds something else. */
function splitOfCell(record: RawRecord, column: string, isWhole = !isSplitColumn(column)): SplitName | undefined {
  const cell = cellOf(record, column)
  const split = typeof cell === 'string' ? splitOfName(cell.normalize('NFKC').trim(), { isWhole }) : undefined
  return split ?? (isWhole && wordOf(cell) !== '' ? undefined : 'other')
}

export const columnsOf = ({ value }: RawRecord, schema: RecordSchema): string[] =>
  splitColumns(Object.keys(value ?? {}), schema)

/** Returns the column that names a record's split. One named `split` has priority, also on a later sheet. */
export const splitColumn = (
  record: RawRecord,
  schema: RecordSchema,
  { splitBy, isSurveyed }: RowMarks,
): string | undefined =>
  isSurveyed
    ? findColumn(columnsOf(record, schema), splitBy)
    : columnsOf(record, schema).find(name => isSplitColumn(name) || name === splitBy || name === schema.split)

export function splitOfRecord(record: RawRecord, schema: RecordSchema, marks: RowMarks): SplitName {
  const { split } = record
  const column = splitColumn(record, schema, marks)
  if (column === undefined || (split ?? 'train') !== 'train') return split ?? 'other'
  return splitOfCell(record, column, !marks.isSurveyed && !isSplitColumn(column)) ?? 'other'
}

export const namesSplit = (record: RawRecord, schema: RecordSchema): boolean =>
  record.split !== undefined ||
  Boolean(schema.split) ||
  columnsOf(record, schema).some(column => splitOfCell(record, column))

/**
 * Refuses a record with a split that the file's survey missed. Only a file whose first record has one is
 * searched for splits, because that reads all of it at every start.
 * @throws MurmurError `DATA_INVALID`
 */
export function requireKnownSplit(record: RawRecord, schema: RecordSchema, marks: RowMarks): void {
  const key = !marks.splits && isHeldOut(splitOfRecord(record, schema, marks)) && splitColumn(record, schema, marks)
  if (!key) return
  const name = JSON.stringify(key)
  const remedy = record.place.sheet ? 'add that column to the first sheet' : `add ${name}: null there`
  throw invalidData(record.place, `${name} sets this record aside, but the first record lacks it: ${remedy}`)
}
