import type { Place } from './invalid-data.ts'
import type { SplitName } from './split-names.ts'

/** A JSON value, or a row of a table by its column names. */
export interface RawRecord {
  value: unknown
  place: Place
  /** The columns that the file has for this record, but that are not in `value`. */
  unread?: readonly string[]
  /** The split that the name of its sheet or JSON list gives. */
  split?: SplitName | undefined
  /**
   * Why the user may not mean the record as it is read: its sheet hides it, or a stray quote has joined several rows.
   */
  doubt?: 'hidden' | 'joined' | undefined
}

/** Whether a record with these field names can be trained on. */
export type Recognises = (names: readonly string[]) => boolean

/** What `data.columns` says about a table. */
export interface NamedColumns {
  names: readonly string[]
  /** Whether a table's first row is a header all the same, since a site may have tables of both kinds. */
  isHeader: Recognises
}

/** The longest record, which is held in memory whole. The longest novels have a few million characters. */
export const MAX_RECORD_CHARACTERS = 64_000_000

export const MAX_DEPTH = 100

export const RECORD_TOO_DEEP = `the record is nested deeper than the limit of ${MAX_DEPTH} levels`

export const RECORD_TOO_LONG = `the record that starts here is longer than the limit of ${MAX_RECORD_CHARACTERS / 1e6} MB, or is never closed`
