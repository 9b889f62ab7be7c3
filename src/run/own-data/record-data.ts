import { latestPaged } from '../checkpoint/checkpoint.ts'
import type { RunPaths } from '../checkpoint/run-directory.ts'
import { isFinished } from '../checkpoint/successor.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { confirmText, type TextStart } from './confirm-text.ts'
import { dataChange } from './data-fingerprint.ts'
import { type DataRecord, readDataRecord, readRedaction, writeDataRecord } from './data-record.ts'

/**
 * Notes a site's files for the run in its directory.
 * @returns a warning, if they are not those that the run has trained on
 * @throws MurmurError `ANSWER_NEEDED` if the same files may now give other text
 */
export async function recordData(
  paths: RunPaths,
  specification: RunSpecification,
  files: Omit<DataRecord, 'run'>,
  start: TextStart,
): Promise<string | undefined> {
  const run = runId(specification)
  const before = await readDataRecord(paths.root, run)
  const unconfirmed = await confirmText(paths, specification, [before, files], start)
  const found = before && dataChange(before, files) && (await latestPaged(paths.checkpoints, { runId: run }))
  const isOver = found && isFinished(found.state, specification)
  // Data that nothing has trained on is still new at the next start.
  if (!isOver) {
    // A keeper names no files, but the site may train again, and must then still redact.
    const reading = files.reading ?? { redaction: await readRedaction(paths.root) }
    const fingerprint = files.fingerprint ?? before?.fingerprint
    await writeDataRecord(paths.root, { ...files, run, reading, fingerprint, unconfirmed })
  } else if (files.reading?.redaction)
    await writeDataRecord(paths.root, { ...before, reading: { ...before.reading, redaction: files.reading.redaction } })
  if (!found || found.state.step === 0) return undefined
  const effect = isOver
    ? 'this round has finished and does not train on it'
    : 'only the rest of this round trains on it'
  return `This site's data has changed, but ${effect}. For a full round, the founder adds --round ${(specification.round ?? 1) + 1} to its command, and the other sites join with the new invitation`
}
