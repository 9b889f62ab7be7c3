import { ambiguousData, fieldFlag, invalidData, listSome, type Place } from './invalid-data.ts'
import type { RawRecord } from './raw-record.ts'
import { normalised, type RecordSchema } from './record-schema.ts'
import { cellOf, columnsOf, type RowMarks, splitOfRecord, verdictOf, wordOf } from './row-marks.ts'
import { isHeldOut, isSplitColumn, type SplitName, splitOfName } from './split-names.ts'

/** Share of other values, such as totals and errors, with which a column may still be one of ratings. */
const STRAY = 0.25

type Counts = Partial<Record<SplitName, number>>

/** The counts for one column that may name splits. */
interface Tally {
  name: string
  /** How the column would change the number of rows in each split. */
  moves: Counts
  named: Set<SplitName>
  /** The column's first value that is not just the name of a split. */
  stray?: { word: string; place: Place }
}

function add(counts: Counts, part: SplitName, rows: number): void {
  counts[part] = (counts[part] ?? 0) + rows
  if (counts[part] === 0) delete counts[part]
}

/**
 * Reads all rows of a file to find its splits and ratings.
 * @throws MurmurError `DATA_INVALID` if only the user can say whether a column names splits
 */
export async function surveyRows(
  records: AsyncIterable<RawRecord>,
  schema: RecordSchema,
  path: string,
): Promise<RowMarks> {
  const splits: Counts = {}
  const tallies = new Map<string, Tally>()
  let rows = 0
  let unrated = 0
  for await (const record of records) {
    rows++
    add(splits, record.split ?? 'other', 1)
    for (const name of columnsOf(record, schema)) {
      const tally = tallies.get(normalised(name)) ?? { name, moves: {}, named: new Set() }
      tallies.set(normalised(name), tally)
      countCell(tally, wordOf(cellOf(record, name)), record, schema)
    }
    const rating = schema.rating && cellOf(record, schema.rating)
    if (verdictOf(rating) === undefined) unrated++
  }
  const chosen = tallies.values().find(tally => schema.split || mayDivide(tally))
  for (const [part, count] of Object.entries(chosen?.moves ?? {})) add(splits, part as SplitName, count)
  if (chosen?.named.size === 0)
    throw invalidData({ path }, `expected train, validation or test in the column ${listSome([chosen.name])}`)
  if (chosen && !schema.split) requireOnlySplits(chosen, splits, path)
  return {
    isSurveyed: true,
    ...(Object.keys(splits).some(part => part !== 'other') && { splits, splitBy: chosen?.name }),
    ...(schema.rating !== undefined && { isRated: unrated <= Math.max(1, STRAY * rows) }),
  }
}

function countCell(tally: Tally, word: string, record: RawRecord, schema: RecordSchema): void {
  const part = splitOfRecord(record, schema, { isSurveyed: true, splitBy: tally.name })
  add(tally.moves, record.split ?? 'other', -1)
  add(tally.moves, part, 1)
  const exact = splitOfName(word, { isWhole: true })
  const named = schema.split || isSplitColumn(tally.name) ? splitOfName(word) : exact
  if (named) tally.named.add(named)
  if (word && !exact) tally.stray ??= { word, place: record.place }
}

const mayDivide = ({ name, named, stray }: Tally): boolean =>
  named.values().some(isHeldOut) && (!stray || isSplitColumn(name) || named.has('train'))

function requireOnlySplits({ name, stray }: Tally, splits: Counts, path: string): void {
  const hasGaps = splits.train && splits.other
  if (!stray && !hasGaps) return
  throw ambiguousData(
    stray?.place ?? { path },
    `the column ${listSome([name])} seems to name splits, but also holds ${stray ? `"${listSome([stray.word])}"` : 'empty cells'}. To train only on its training split, pass ${fieldFlag('split', name)}; to use every row, ${fieldFlag('split', 'none')}`,
  )
}
