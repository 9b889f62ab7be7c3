import { isMapping } from '../../../core/settings/merge.ts'
import { invalidData, listSome, type Place } from './invalid-data.ts'
import { withoutNaN } from './python-json.ts'
import type { RawRecord } from './raw-record.ts'
import { parsedCell } from './record-content.ts'
import { requireWithinLimits } from './record-limits.ts'
import { type Fields, findColumn } from './record-schema.ts'

interface NestedSettings {
  fields?: Fields | undefined
}

/** The names in `data.fields` such as `info.answer` or `answers.text.0`. */
const dottedNames = (settings: NestedSettings): string[] =>
  Object.values(settings.fields ?? {})
    .flatMap(names => names ?? [])
    .filter(name => name.includes('.'))

const headOf = (names: readonly string[], dotted: string): string | undefined => findColumn(names, dotted.split('.')[0])

/** The columns that hold the nested fields. */
export const headsOf = (names: readonly string[], settings: NestedSettings): string[] =>
  dottedNames(settings).flatMap(name => headOf(names, name) ?? [])

/** A header with the nested names that its columns may hold. */
export const withNestedNames = (names: readonly string[], settings: NestedSettings): string[] => [
  ...names,
  ...dottedNames(settings).filter(name => headOf(names, name)),
]

/** Returns the names of a record's fields one level down, as `data.fields` takes them. */
export const nestedNames = (record: unknown): string[] =>
  Object.entries(isMapping(record) ? record : {}).flatMap(([name, cell]) =>
    isMapping(cell) ? Object.keys(cell).map(key => `${name}.${key}`) : [],
  )

/** Gives the records of one file a field for each nested name in `data.fields`. A column with the dot in its own name has priority. */
export class NestedFields {
  readonly #wanted: readonly string[]
  /** The names that some record has had. Until then a missing name may be misspelt; afterwards it is an empty cell. */
  readonly #seen = new Set<string>()

  constructor(settings: NestedSettings) {
    this.#wanted = dottedNames(settings)
  }

  /**
   * Returns the record with its nested fields.
   * @throws MurmurError `DATA_INVALID`
   */
  addTo(record: RawRecord): RawRecord {
    const { value, place } = record
    if (this.#wanted.length === 0 || !isMapping(value)) return record
    const names = Object.keys(value)
    const added = this.#wanted.flatMap(name => {
      if (findColumn(names, name) || !headOf(names, name)) return []
      const cell = name.split('.').reduce<unknown>((outer, key) => fieldOf(outer, key, name, place), value)
      if (cell !== undefined) this.#seen.add(name)
      return this.#seen.has(name) ? [[name, cell ?? null]] : []
    })
    return { ...record, value: { ...value, ...Object.fromEntries(added) } }
  }
}

/** Returns a nested value: null below an empty cell, and undefined if there is no such key. */
function fieldOf(given: unknown, key: string, name: string, place: Place): unknown {
  if (given === null || given === '') return null
  const outer = typeof given === 'string' ? parsedText(given, name, place) : given
  if (Array.isArray(outer)) return /^\d+$/.test(key) ? (outer[Number(key)] ?? null) : undefined
  if (!isMapping(outer)) return undefined
  const found = findColumn(Object.keys(outer), key)
  return found === undefined ? undefined : outer[found]
}

/** Parses a cell, because a table holds an object as JSON text. */
function parsedText(text: string, name: string, place: Place): unknown {
  if (!/^\s*[{[]/.test(text)) return undefined
  const parsed = parsedCell(withoutNaN(text))
  requireWithinLimits(parsed, place)
  if (parsed !== undefined) return parsed
  throw invalidData(
    place,
    `expected JSON in the cell that holds ${listSome([name])}: from Python, write it with json.dumps, or save JSONL`,
  )
}
