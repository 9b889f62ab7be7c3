import { stringify } from 'yaml'
import { canonicalJson, canonicalSpecification, idOfCanonical, runId } from './run-id.ts'
import type { RunSpecification } from './schema.ts'

/** Returns the text of a run directory's run.yaml. */
export function storedYaml(specification: RunSpecification): string {
  const head = `# Run ${runId(specification)}, with all defaults. Written by murmur: another specification is another run.\n`
  return head + stringify(JSON.parse(canonicalSpecification(specification)))
}

/**
 * Whether murmur wrote this text and no setting was edited since. An edited copy is the user's own file, and gets today's defaults.
 * @param value the text, parsed, with its `version`
 */
export function isStoredYaml(text: string, value: unknown): boolean {
  const [, id] = /^\uFEFF?# Run ([0-9a-f]{32}),/m.exec(text) ?? []
  return id !== undefined && id === idOfCanonical(canonicalJson(value))
}
