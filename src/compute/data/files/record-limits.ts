import { invalidData, type Place } from './invalid-data.ts'
import { MAX_DEPTH, MAX_RECORD_CHARACTERS, RECORD_TOO_DEEP } from './raw-record.ts'

/**
 * Checks the size and depth of values that no text parser has measured: Parquet's rows, and JSON in a cell. @throws
 * MurmurError `DATA_INVALID`
 */
export function requireWithinLimits(record: unknown, place: Place): void {
  let left = MAX_RECORD_CHARACTERS
  const visit = (value: unknown, depth: number): void => {
    if (typeof value === 'string' || value instanceof Uint8Array) left -= value.length
    else if (!value || typeof value !== 'object') left--
    else if (depth > MAX_DEPTH) throw invalidData(place, RECORD_TOO_DEEP)
    else for (const inner of Object.values(value)) visit(inner, depth + 1)
    if (left < 0) throw invalidData(place, `the record is longer than the limit of ${MAX_RECORD_CHARACTERS / 1e6} MB`)
  }
  visit(record, 1)
}
