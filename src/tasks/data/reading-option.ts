import { ANSWER_KEYS } from '../../compute/data/files/read-settings.ts'
import type { TextInput } from '../../compute/data/text-input.ts'
import { usage } from '../../core/errors.ts'
import type { Override } from '../../run/specification/overrides.ts'
import { parseSpecification } from '../../run/specification/parse.ts'

type Reading = TextInput['settings']

/** The keys of `data` that a joiner may set for its own files. */
export const SITE_KEYS = ['fields', 'columns', 'format', ...ANSWER_KEYS] as const

/**
 * Returns what `--set` says about reading files, in a command that cannot change the run.
 * @param keys the keys of `data` that the command takes
 * @throws MurmurError `USAGE`, `SPECIFICATION_INVALID`
 */
export function readingOf(keys: readonly (keyof Reading)[], set: readonly Override[] = []): Reading {
  const other = set.find(({ key }) => !keys.some(each => `${key}.`.startsWith(`data.${each}.`)))
  if (other) throw usage(`Expected ${keys.map(key => `data.${key}`).join(' or ')} after --set, got ${other.key}`)
  const { data } = parseSpecification('', { overrides: set })
  return Object.fromEntries(Object.entries(data).filter(([key]) => keys.includes(key as keyof Reading)))
}
