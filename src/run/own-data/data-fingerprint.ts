import { statSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { isDeepStrictEqual } from 'node:util'
import type { CorpusDocument } from '../../compute/data/documents/corpus-document.ts'
import { findImages, isFolder } from '../../compute/data/images/find-images.ts'
import { readIdx } from '../../compute/data/images/idx.ts'
import { findDocuments } from '../../compute/data/paths/find-documents.ts'
import { findTrainingFiles } from '../../compute/data/text-input.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { hashFile } from '../../core/files/hash-file.ts'
import { type RunPaths, readRunSpecification } from '../checkpoint/run-directory.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { absolutePath, type DataRecord, readDataRecord } from './data-record.ts'
import { type SiteData, withReading } from './site-data.ts'

/** How a site's data has changed since its last start: `edited` at the same paths, or `replaced` by other files. */
export type DataChange = 'edited' | 'replaced' | undefined

type Fingerprinted = Pick<DataRecord, 'data' | 'fingerprint'>

/** A stream costs more than it saves for files below this size. */
const SMALL_BYTES = 1024 * 1024

/**
 * Returns how the data has changed; undefined if it has not, or if a fingerprint is missing. A start uses this to
 * notice new data for a finished run, and `murmur compare` to refuse data that the run did not train on.
 */
export function dataChange(before: Fingerprinted, now: Fingerprinted): DataChange {
  if (!before.fingerprint || !now.fingerprint || before.fingerprint.content === now.fingerprint.content)
    return undefined
  return isDeepStrictEqual(before.data, now.data?.map(absolutePath)) ? 'edited' : 'replaced'
}

/**
 * Identifies the contents of a site's training files, wherever they lie. They are read only if a name, size or date has changed since
 * the last start in the directory.
 * @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID`
 */
export async function dataFingerprint(
  directory: RunPaths,
  { data }: RunSpecification,
  own: SiteData,
  signal: AbortSignal,
): Promise<DataRecord['fingerprint']> {
  if (!own.data) return undefined
  const files = await trainingFiles(data, own.data, own)
  const stamp = sha256Of(JSON.stringify(files.map(({ path, bytes }) => [path, bytes, statSync(path).ctimeMs])))
  const stored = await readRunSpecification(directory)
  const known = stored && (await readDataRecord(directory.root, runId(stored)))?.fingerprint
  if (known?.stamp === stamp) return known
  const hashes: string[] = []
  for (const { path, name, bytes } of files) {
    const hash = bytes < SMALL_BYTES ? readFile(path).then(sha256Of) : hashFile(path, signal)
    // An image's folder is its label. The trainer reports unreadable files.
    hashes.push((data.kind === 'images' ? name.slice(0, name.indexOf('/') + 1) : '') + (await hash.catch(() => '')))
    signal.throwIfAborted()
  }
  return { stamp, content: sha256Of(hashes.sort().join()) }
}

async function trainingFiles(
  settings: RunSpecification['data'],
  paths: readonly string[],
  { validation, reading }: SiteData,
): Promise<readonly CorpusDocument[]> {
  const directory = process.cwd()
  if (settings.kind === 'text')
    return (await findTrainingFiles({ paths, validationPaths: validation, directory }, withReading(settings, reading)))
      .files
  const isPair = paths.length === 2 && !isFolder(paths[0]!, directory)
  // The trainer explains that a run on IDX files takes no folders.
  if (!isPair) return settings.classes ? findImages(paths, directory).files : []
  try {
    return findDocuments(paths, directory)
  } catch (error) {
    // The reader says what is wrong with an IDX file.
    for (const [index, rank] of [3, 1].entries()) readIdx(paths[index]!, rank, directory)
    throw error
  }
}
