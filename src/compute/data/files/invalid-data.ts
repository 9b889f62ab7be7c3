import { MurmurError } from '../../../core/errors.ts'

/** A file, or a record in it. Lines and rows count from 1; Parquet has rows instead of lines. */
export interface Place {
  path: string
  line?: number
  row?: number
  sheet?: string
}

export function describePlace({ path, line, row, sheet }: Place): string {
  if (sheet !== undefined) return `${path}, sheet ${sheet}, row ${row}`
  if (line !== undefined) return `${path}, line ${line}`
  return row === undefined ? path : `${path}, row ${row}`
}

/** Creates the error for data that cannot be read, which names the file and the place in it. */
export function invalidData(place: Place, problem: string, cause?: unknown): MurmurError {
  const message = withoutEscapes(`${describePlace(place)}: ${problem}`)
  return new MurmurError({ code: 'DATA_INVALID', message, details: { ...place }, cause })
}

/** Creates the error for data with several meanings, between which a setting must choose. */
export function ambiguousData(place: Place, question: string): MurmurError {
  const { code, message, details } = invalidData(place, question)
  return new MurmurError({ code, message, details: { ...details, ambiguous: true } })
}

/**
 * Writes the flag that sets a key of `data.fields`. A name that a shell or YAML might act on is left for the user to
 * quote.
 */
export function fieldFlag(key: string, column: string): string {
  const setting = `data.fields.${key}=${/^[\w -]+$/.test(column) ? column.trim() : 'COLUMN'}`
  return setting.includes(' ') ? `--set "${setting}"` : `--set ${setting}`
}

/** Writes the flag for several keys of `data.fields`, each with one column or more. */
export function fieldsFlag(fields: Readonly<Record<string, readonly string[]>>): string {
  const written = (name: string): string => {
    if (/^(?!(true|false|null)$)[a-z]\w*$/i.test(name)) return name
    return /^[\p{L}\p{M}\p{N} _.:()#/?-]{1,200}$/u.test(name) ? `"${name}"` : 'COLUMN'
  }
  const keys = Object.entries(fields)
    .filter(([, names]) => names.length > 0)
    .map(([key, names]) => `${key}: ${names.length > 1 ? `[${names.map(written).join(', ')}]` : written(names[0]!)}`)
  return `--set 'data.fields={${keys.join(', ')}}'`
}

/** Replaces control characters, because file names and quoted data end up in terminals. */
export const withoutEscapes = (text: string): string => text.replaceAll(/\p{Cc}/gu, ' ')

/** The first few names, short enough for one line. */
export function listSome(names: readonly string[], most = 5): string {
  const shown = names
    .slice(0, most)
    .map(name => (name.length > 60 ? `${name.slice(0, 28)}...${name.slice(-28)}` : name))
  return withoutEscapes(shown.join(', ')) + (names.length > most ? ` and ${names.length - most} more` : '')
}

export const plural = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`

/** The advice for the layouts of pandas that store rows as lists. */
export const AS_RECORDS = 'From pandas, save with to_json(orient="records")'
