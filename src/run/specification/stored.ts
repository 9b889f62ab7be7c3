import { isMapping } from '../../core/settings/merge.ts'
import { type Problem, problemsIn } from '../../core/settings/problems.ts'
import { migrateSettings } from '../migrations/specification.ts'
import { canonicalJson, withStoredText } from './run-id.ts'
import { type RunSpecification, specificationSchema } from './schema.ts'

/**
 * Checks the specification of a run that has started: from a run directory, a checkpoint or another peer. It gets no
 * derived default, and keeps its id.
 * @param stored the parsed text, with its `version`
 * @returns also whether the text states every setting, as it does if murmur wrote it
 */
export function checkStored(
  stored: unknown,
): { specification: RunSpecification; isComplete: boolean } | { problems: Problem[] } {
  const settings = isMapping(stored) ? migrateSettings(stored) : stored
  const { data, error } = specificationSchema.safeParse(settings)
  if (error) return { problems: problemsIn(specificationSchema, settings, error) }
  return {
    specification: withStoredText(data, canonicalJson(stored)),
    isComplete: canonicalJson(data) === canonicalJson(settings),
  }
}
