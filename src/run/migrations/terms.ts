import type { RunSpecification } from '../specification/schema.ts'

/**
 * Returns the terms of a directory without terms.json, which releases before 0.7.0 did not write. A site has accepted
 * the settings that it has trained under. The run's key was not stored, so the offered one counts as accepted.
 */
export function formerTerms(
  round: { specification: RunSpecification; checkpoint?: unknown } | undefined,
  key: string | null,
): { accepted?: { specification: RunSpecification; key: string | null } } {
  return round?.checkpoint ? { accepted: { specification: round.specification, key } } : {}
}
