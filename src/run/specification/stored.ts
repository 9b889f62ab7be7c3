import { type Problem, problemsIn } from '../../core/settings/problems.ts'
import { ADDED_KEYS, withDefaults } from './former-defaults.ts'
import { ADDED_LATER, type StoredSpecification } from './run-id.ts'
import { specificationSchema, withLength } from './schema.ts'

/**
 * Checks a specification that this or an earlier release completed: from a run directory, a checkpoint or another peer.
 * Keys that were added since get the values that preserve its behaviour, and stay out of its id. No derived default
 * applies.
 */
export function checkStored(stored: unknown): { specification: StoredSpecification } | { problems: Problem[] } {
  const { value, filled } = withDefaults(withLength(stored), ADDED_KEYS)
  const result = specificationSchema.safeParse(value)
  if (!result.success) return { problems: problemsIn(specificationSchema, value, result.error) }
  return { specification: { ...result.data, ...(filled.length > 0 && { [ADDED_LATER]: filled }) } }
}
