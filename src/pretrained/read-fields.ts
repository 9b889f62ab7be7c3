import type * as z from 'zod'
import { invalidModel } from './invalid-model.ts'

/** What a model's file says in fields, such as its config.json, and where they are, for messages. */
export interface Fields {
  path: string
  /** In front of each name. @default '' */
  prefix?: string
  values: Readonly<Record<string, unknown>>
}

/** Checks the fields that are used. @throws MurmurError `CHECKPOINT_INVALID` with the first that is wrong, and its value */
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

/** At most as long as a line. */
const shown = (value: unknown): string => (value === undefined ? 'nothing' : JSON.stringify(value).slice(0, 60))
