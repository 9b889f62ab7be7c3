import { MurmurError } from './errors.ts'
import { parseJson } from './parse-json.ts'

/**
 * The newest version of each stored format. Data without a version has the first.
 *
 * JSON and YAML state it in a top-level `version`, logs on each line; other files begin with `murmuration-<format>-<version>`. Some
 * formats leave their first version unmarked. All knowledge of earlier versions is in run/migrations/.
 */
export const FORMAT_VERSIONS = {
  adopted: 2,
  announcement: 1,
  audit: 3,
  baseline: 1,
  cell: 1,
  checkpoint: 3,
  comparison: 1,
  consent: 1,
  conversion: 1,
  'earlier-sites': 1,
  enrolled: 1,
  enrolment: 2,
  events: 1,
  family: 1,
  invitations: 1,
  key: 1,
  'model-sources': 1,
  models: 1,
  'own-data': 6,
  'personal-details': 1,
  privacy: 2,
  report: 1,
  request: 1,
  revocations: 1,
  router: 1,
  service: 1,
  sharing: 1,
  site: 1,
  source: 1,
  specification: 10,
  tensors: 3,
  terms: 1,
  'text-kind': 1,
  ticket: 1,
  tokens: 1,
  view: 1,
} as const

export type StoredFormat = keyof typeof FORMAT_VERSIONS

const LONGEST_TAG = 64

export const formatTag = (format: StoredFormat): string => `murmuration-${format}-${FORMAT_VERSIONS[format]}`

/**
 * Refuses a version that is too new. Call it before validating, so that newer data is not taken for
 * damage, which may be skipped or replaced.
 * @throws MurmurError `FORMAT_TOO_NEW`
 */
export function requireVersion(format: StoredFormat, path: string, version: unknown): void {
  const supported = FORMAT_VERSIONS[format]
  if (typeof version !== 'number' || !(version > supported)) return
  throw new MurmurError({
    code: 'FORMAT_TOO_NEW',
    message: `${path} is from a newer murmur (${format} format ${version}; this one reads up to ${supported}): upgrade murmur`,
    details: { path, format, version, supported },
  })
}

/** Checks the tag that `content` may begin with. @throws MurmurError `FORMAT_TOO_NEW` */
export function checkTag<T extends string | Uint8Array>(format: StoredFormat, path: string, content: T): T {
  const head = typeof content === 'string' ? content : String.fromCharCode(...content.subarray(0, LONGEST_TAG))
  const [, name, version] = /^murmuration-([a-z-]+)-(\d+)/.exec(head) ?? []
  if (name === format) requireVersion(format, path, Number(version))
  return content
}

/** Checks a document's `version` and returns the rest, for its schema. @throws MurmurError `FORMAT_TOO_NEW` */
export function withoutVersion(format: StoredFormat, path: string, document: unknown): unknown {
  if (typeof document !== 'object' || document === null || !('version' in document)) return document
  const { version, ...rest } = document
  requireVersion(format, path, version)
  return Number.isInteger(version) && Number(version) >= 1 ? rest : document
}

/** Parses JSON text and applies `withoutVersion`; undefined if it is not JSON. @throws MurmurError `FORMAT_TOO_NEW` */
export function parseStored(format: StoredFormat, path: string, text: string): unknown {
  return withoutVersion(format, path, parseJson(text))
}
