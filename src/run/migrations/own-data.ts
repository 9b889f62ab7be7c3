import { placeholderContent } from '../../compute/data/paths/placeholders.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { isMapping } from '../../core/settings/merge.ts'

/**
 * How the text that a run has trained on may differ from what its files give today. Releases up to 0.5.0 read records
 * by other rules, so `any` file may. Up to 0.9.0, only `line-ends` after the start of a plain file stayed as they were.
 * Up to 0.10.0, the same text could give other tokens in `conversations`, which the other two changes include.
 */
export const TEXT_CHANGES = ['any', 'line-ends', 'conversations'] as const

export type TextChange = (typeof TEXT_CHANGES)[number]

/** The part of a data record that these functions look at. */
interface Recorded {
  data?: readonly string[] | undefined
  unconfirmed?: TextChange | undefined
}

/**
 * Migrates own-data.json. Versions 1 to 3 imply the readers 3 to 5, and `reading.reader` names any of 1 to 5.
 * @param record the record without its version
 */
export function migrateDataRecord(record: unknown, version: unknown = 1): unknown {
  if (!isMapping(record) || Number(version) >= 6) return record
  if (version === 5) return { unconfirmed: 'conversations', ...record }
  const hasReader = version !== 4 || (isMapping(record.reading) && record.reading.reader !== undefined)
  // Files that lay in the run directory were left out of the fingerprint, and one of no files says nothing.
  const { fingerprint, ...rest } = record
  const isEmpty = isMapping(fingerprint) && fingerprint.content === sha256Of('')
  return { ...(isEmpty ? rest : record), unconfirmed: hasReader ? 'any' : 'line-ends' }
}

/**
 * Returns how a run's text may have changed since it last trained here, unless its user has agreed to that. Releases
 * up to 0.2.0 wrote no record, and named the files in the specification. Up to 0.9.0, that could also name a reader.
 * @param canonical the run's stored specification, before any migration
 */
export function textChangeOf(record: Recorded | undefined, canonical: string): TextChange | undefined {
  const { version = 1, data } = JSON.parse(canonical)
  const { paths = [], reader }: { paths?: string[]; reader?: number } = data
  if (!record) return version === 1 && paths.length > 0 && !placeholderContent(paths) ? 'any' : undefined
  return record.unconfirmed === 'line-ends' && reader ? 'any' : record.unconfirmed
}

/** Whether a run with a key may have invitations though it has not started, as up to 0.5.0. Its id must then stay. */
export const mayBePromised = (record: Recorded | undefined): boolean => !record || record.unconfirmed === 'any'

/** Whether a run that names the built-in text may have trained on files, as --data once made it do without saying so. */
export const mayHaveOwnFiles = (record: Recorded | undefined): boolean => !record || record.data !== undefined
