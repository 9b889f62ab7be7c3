import { withNumbers } from '../written-numbers.ts'
import type { RawRecord } from './raw-record.ts'
import { columnsRead, type RecordSchema } from './record-schema.ts'
import { type Part, splitOfName } from './split-files.ts'

/** How a file sets rows aside. One row cannot tell: a `label` of 0 is a bad rating only where no other row has a 2. */
export interface RowMarks {
  /** Rows in each split, if a column or the sheets name any. */
  splits?: Partial<Record<Part, number>>
  /** Its rating column has only values for good and bad. */
  isRated?: boolean
}

type Values = Readonly<Record<string, unknown>>

/** One spelling for each value; empty for a missing one. */
function wordOf(value: unknown): string {
  if (value && typeof value === 'object') return '?'
  const word = withNumbers(String(value ?? ''))
    .normalize('NFKC')
    .trim()
    .toLowerCase()
  if (/^(nan|null|#?n\/?a|)$/.test(word)) return ''
  const number = Number(word.replace(',', '.'))
  return Number.isNaN(number) ? word : String(number)
}

export const isBadRating = (value: unknown): boolean => /^(false|0|-1|no|bad)$/.test(wordOf(value))

const isGoodRating = (value: unknown): boolean => /^(true|1|yes|good|)$/.test(wordOf(value))

export const splitColumn = (names: readonly string[], schema: RecordSchema): string | undefined =>
  names.find(name => /^(data(set)?[-_ ]?)?split$/i.test(name.trim()) && !columnsRead(schema).includes(name))

export function splitOfRecord({ value, split }: RawRecord, schema: RecordSchema): Part {
  const column = splitColumn(Object.keys(value ?? {}), schema)
  if (column === undefined || (split ?? 'train') !== 'train') return split ?? 'other'
  const word = wordOf((value as Values)[column])
  return splitOfName(word) ?? (/^h[eo]ld[-_ ]?out$/.test(word) ? 'test' : 'other')
}

export const namesSplit = ({ value, split }: RawRecord, schema: RecordSchema): boolean =>
  split !== undefined || splitColumn(Object.keys(value ?? {}), schema) !== undefined

/** @param schema of the first record */
export async function findRowMarks(records: AsyncIterable<RawRecord>, schema: RecordSchema): Promise<RowMarks> {
  const splits: RowMarks['splits'] = {}
  const others = new Set<string>()
  for await (const record of records) {
    const split = splitOfRecord(record, schema)
    splits[split] = (splits[split] ?? 0) + 1
    const rating = schema.rating && (record.value as Values | null)?.[schema.rating]
    if (others.size < 3 && !isGoodRating(rating)) others.add(wordOf(rating))
  }
  // -1, 0 and 1 are three classes.
  const isRated = others.values().every(isBadRating) && !(others.has('0') && others.has('-1'))
  return {
    ...(Object.keys(splits).some(split => split !== 'other') && { splits }),
    ...(schema.rating !== undefined && { isRated }),
  }
}
