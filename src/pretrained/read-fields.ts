import type * as z from 'zod'
import { invalidModel } from './invalid-model.ts'

/** The fields of one of a model's files, such as its config.json, and where they come from, for messages. */
export interface Fields {
  path: string
  /** The text that messages put in front of a field's name. @default '' */
  prefix?: string
  values: Readonly<Record<string, unknown>>
}

/**
 * Parses the fields that a schema names.
 * @throws MurmurError `CHECKPOINT_INVALID` naming the first field that is wrong, and its value
 */
export function readFields<Schema extends z.ZodType>(
  schema: Schema,
  { path, prefix = '', values }: Fields,
): z.output<Schema> {
  const result = schema.safeParse(values)
  if (result.success) return result.data
  const [issue] = result.error.issues
  const field = String(issue?.path[0])
  // 'Invalid input: expected number, received undefined'
  const expected = issue?.message.replace(/^(.*?: )?expected /, '').replace(/, received .*/, '')
  throw invalidModel(path, `expected ${expected} for ${prefix}${field}, found ${shown(values[field])}`)
}

/** @throws MurmurError `CHECKPOINT_INVALID` naming the first field that would otherwise be ignored */
export function refuseUnknown({ path, prefix = '', values }: Fields, isKnown: (field: string) => boolean): void {
  const field = Object.keys(values).find(name => !isKnown(name))
  if (field === undefined) return
  throw invalidModel(
    path,
    `murmur does not compute ${prefix}${shown(field).replaceAll('"', '')}, found ${shown(values[field])}`,
  )
}

/** Formats a value for a message, in at most 60 characters. */
const shown = (value: unknown): string => (value === undefined ? 'nothing' : JSON.stringify(value).slice(0, 60))
