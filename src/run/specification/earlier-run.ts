import { changesBetween } from '../../core/settings/changes.ts'
import { checkSpecification } from './check.ts'
import { FIRST_DEFAULTS, withDefaults } from './former-defaults.ts'
import { canonicalSpecification } from './run-id.ts'
import { type RunSpecification, withoutShorthands } from './schema.ts'
import { checkStored } from './stored.ts'

/** Whether a user's file gave the run `stored` under the defaults of the first release, and gives another one under today's. */
export function isEarlierRun(file: unknown, stored: RunSpecification): boolean {
  const written: { averaging: object } = JSON.parse(canonicalSpecification(stored))
  // A later release began it, so a key that the user has removed since asks for today's default.
  if ('aggregation' in written.averaging) return false
  const former = checkStored(withDefaults(withoutShorthands(file), FIRST_DEFAULTS).value)
  return gives(former, stored) && !gives(checkSpecification(file), stored)
}

/**
 * Whether a checked file is the stored run. Missing hashes of files are ignored: the start fills in and compares them.
 */
function gives(result: ReturnType<typeof checkSpecification>, stored: RunSpecification): boolean {
  if ('problems' in result) return false
  return changesBetween(stored, result.specification).every(({ key, to }) => key.endsWith('.sha256') && to === '')
}
