import { isMapping } from '../../core/settings/merge.ts'

/** Drops `edition: 0.9`, with which a file of release 0.9.0 asked for the defaults that every experiment now gets. */
export function migrateExperiment(file: unknown): unknown {
  if (!isMapping(file)) return file
  const { edition, ...rest } = file
  return edition === 0.9 || edition === '0.9' ? rest : file
}
