import { sha256Of } from '../../core/bytes/sha256.ts'
import { FORMAT_VERSIONS } from '../../core/stored-formats.ts'
import type { RunSpecification } from './schema.ts'
import { withoutChoices } from './unset-keys.ts'

/**
 * The key under which a run whose settings were migrated carries the text that it was stored as. A symbol follows
 * copies made by spreading, but is no setting. Between threads and processes, pass the canonical text.
 */
const STORED: unique symbol = Symbol('stored text')

interface Stored {
  id: string
  text: string
  /** The migrated settings. A copy with other settings is another run, to which `id` and `text` do not apply. */
  settings: string
}

type Carrying = RunSpecification & { [STORED]?: Stored | undefined }

const settingsText = (specification: RunSpecification): string =>
  canonicalJson({ ...withoutChoices(specification), version: FORMAT_VERSIONS.specification })

/** Returns a run's settings together with the canonical text that they were read from, whose hash stays its id. */
export function withStoredText(specification: RunSpecification, text: string): RunSpecification {
  const settings = settingsText(specification)
  if (settings === text) return specification
  const carrying: Carrying = { ...specification, [STORED]: { id: idOfCanonical(text), text, settings } }
  return carrying
}

function identify(specification: Carrying): { id?: string; text: string } {
  const text = settingsText(specification)
  return specification[STORED]?.settings === text ? specification[STORED] : { text }
}

/**
 * Returns the canonical text of a specification: JSON without white space, keys sorted at every level, with all
 * defaults. Two files that mean the same run have the same text, and a stored run has the text that it began with.
 */
export function canonicalSpecification(specification: RunSpecification): string {
  return identify(specification).text
}

export function canonicalJson(value: unknown): string {
  return JSON.stringify(sorted(value))
}

/**
 * Returns the id of a run: the first 128 bits of the SHA-256 of its canonical specification, in 32 hexadecimal digits.
 * They suffice that no other specification with the same name can be made.
 */
export function runId(specification: RunSpecification): string {
  const { id, text } = identify(specification)
  return id ?? idOfCanonical(text)
}

export function idOfCanonical(text: string): string {
  return sha256Of(text).slice(0, 32)
}

function sorted(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sorted)
  if (typeof value !== 'object' || value === null) return value
  const entries = Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1))
  return Object.fromEntries(entries.map(([key, inner]) => [key, sorted(inner)]))
}
