import { existsSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { parseDocument } from 'yaml'

/**
 * Returns an experiment's text as today's reader takes it. The copy that releases 0.9.0 and 0.10.0 stored in a report's
 * folder may have `edition: 0.9`, which asked for the defaults that every experiment now gets. A user's own file is not
 * changed.
 */
export function migrateExperiment(text: string, path: string): string {
  if (basename(path) !== 'specification.yaml' || !existsSync(join(dirname(path), 'cells.json'))) return text
  const document = parseDocument(text)
  if (document.errors.length > 0 || String(document.get('edition')) !== '0.9') return text
  document.delete('edition')
  return document.toString({ lineWidth: 0, flowCollectionPadding: false })
}
