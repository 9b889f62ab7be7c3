import { sha256Of } from '../../core/bytes/sha256.ts'
import { hashFile } from '../../core/files/hash-file.ts'
import { absolutePath, type DataRecord } from '../own-data/data-record.ts'
import { canonicalJson } from '../specification/run-id.ts'

/**
 * Identifies what a start with `--start-over` trains on, beside its settings. Only the same mark resumes that start's
 * round, since other files or another redaction are a reason to begin anew.
 * @param more whatever else decides what the model learns
 */
export async function startOverMark(
  { fingerprint, validation, reading }: Omit<DataRecord, 'run'>,
  more: object,
): Promise<string> {
  const { redaction, ...rest } = reading ?? {}
  // The trainer reports a list that cannot be read.
  const [names, rules] = await Promise.all(
    [redaction?.names, redaction?.rules].map(path => path && hashFile(absolutePath(path)).catch(() => '')),
  )
  const files = { data: fingerprint?.content, validation: validation?.map(absolutePath), names, rules }
  return sha256Of(canonicalJson({ ...rest, ...files, ...more, redacts: redaction?.replace ?? false }))
}
