import { existsSync } from 'node:fs'
import { type ReadSettings, sniffFile } from '../../compute/data/files/data-file.ts'
import { surveyFiles } from '../../compute/data/files/survey-files.ts'
import { findDocuments } from '../../compute/data/find-documents.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { runPaths } from '../checkpoint/run-directory.ts'
import { readEvents } from '../records/read-events.ts'
import { bringsOwnData, dataFiles } from '../specification/data-files.ts'
import type { RunSpecification } from '../specification/schema.ts'

interface LoggedSize {
  documents?: number
  bytes?: number
}

/**
 * Returns the `data.reader` (the version of the rules for reading files) of a run without a data record; undefined
 * unless an earlier release began it. Those releases wrote the same specifications, so only the sizes in the event log
 * tell whether a table was read as records or as raw text.
 */
export async function earlierReader(
  directory: string,
  specification: RunSpecification,
  paths: readonly string[] | undefined,
): Promise<ReadSettings['reader']> {
  const { data } = specification
  if (data.kind !== 'text' || !paths || bringsOwnData(specification)) return undefined
  const logged = await loggedSize(runPaths(directory).events)
  if (!logged) return dataFiles(specification).length > 0 ? 2 : undefined
  try {
    return (await wasRawText(paths, logged, { ...data, reader: 2 })) ? 1 : 2
  } catch (error) {
    if (!(error instanceof MurmurError)) throw error
    // Only the first reader can have trained on files that the second refuses.
    return isErrorCode(error, 'DATA_INVALID') ? 1 : 2
  }
}

async function wasRawText(paths: readonly string[], logged: LoggedSize, settings: ReadSettings): Promise<boolean> {
  const documents = findDocuments(paths, process.cwd())
  if (documents.length !== logged.documents) return false
  await surveyFiles(documents, settings)
  if (documents.reduce((sum, { bytes }) => sum + bytes, 0) !== logged.bytes) return false
  for (const document of documents) if (!(await sniffFile(document, settings)).isVerbatim) return true
  return false
}

/** Returns the size of the data that the last start logged; an empty object if the data was examples. */
async function loggedSize(events: string): Promise<LoggedSize | undefined> {
  let size: LoggedSize | undefined
  for await (const event of existsSync(events) ? readEvents(events) : []) {
    const found =
      event.type === 'state' && /text: (\d+) documents?, (\d+) bytes|\d+ examples? \(/.exec(event.detail ?? '')
    if (found) size = found[1] ? { documents: Number(found[1]), bytes: Number(found[2]) } : {}
  }
  return size
}
