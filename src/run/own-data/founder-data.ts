import { existsSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { requireRealPaths } from '../../compute/data/paths/placeholders.ts'
import { listCheckpoints } from '../checkpoint/checkpoint.ts'
import { runPaths } from '../checkpoint/run-directory.ts'
import { runsFrom } from '../checkpoint/successor.ts'
import { mayBePromised, mayHaveOwnFiles } from '../migrations/own-data.ts'
import { bringsOwnData, dataFiles } from '../specification/data-files.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { absolutePath, type DataRecord, readAnswers, readDataRecord, readRedaction } from './data-record.ts'
import type { RunHistory } from './shared-specification.ts'
import { answersIn, type SiteData, withLabelDefault, withRemembered } from './site-data.ts'
import { siteData } from './stored-data.ts'

export interface FounderInit extends SiteData {
  directory: string
  /** Whether the specification is that of a run which exists already, so that its id must not change. @default false */
  isStored?: boolean | undefined
}

export interface FounderData extends Pick<DataRecord, 'named'> {
  own: SiteData
  history: RunHistory
  /** The last run in the directory that trained on the same files. */
  sameDataRun: Pick<EarlierRun, 'directory' | 'specification'> | undefined
}

interface EarlierRun {
  directory: string
  specification: RunSpecification
  record: DataRecord | undefined
}

/**
 * Returns the files of a run that this machine's user starts, and how they relate to the runs in its directory.
 * @throws MurmurError `CORPUS_MISSING` if it needs files and none were ever named
 */
export async function founderData(given: RunSpecification, init: FounderInit): Promise<FounderData> {
  const written = bringsOwnData(given) ? undefined : dataFiles(given)
  const earlier = await earlierRuns(init.directory)
  const redaction = earlier.at(-1)?.record?.reading?.redaction ?? (await readRedaction(init.directory))
  const columns = given.data.kind === 'text' && given.data.columns
  const answers = { ...(await readAnswers(earlier.at(-1)?.directory ?? init.directory)), ...answersIn(given.data) }
  const asked = withRemembered(init, {
    data: written?.length ? written : undefined,
    reading: { ...answers, ...(redaction && { redaction }), ...(columns && { columns }) },
  })
  const same = earlier.findLast(run => hasSameData(run, given, asked.data))
  const origin = same ?? (init.isStored ? { directory: init.directory, specification: given } : undefined)
  const own = origin ? await siteData(origin.directory, origin.specification, asked) : withLabelDefault(given, asked)
  requireRealPaths(own.data ?? dataFiles(origin?.specification ?? given))
  const runs = [...earlier.map(run => run.specification), ...(init.isStored ? [given] : [])]
  const sameData = init.isStored || !written ? given : same?.specification
  return { own, named: same?.record?.named ?? written, history: { runs, sameData }, sameDataRun: same }
}

async function earlierRuns(path: string): Promise<EarlierRun[]> {
  const earlier: EarlierRun[] = []
  for (const { directory, specification } of (await runsFrom(runPaths(path).root)).runs) {
    const { checkpoints, runKey } = runPaths(directory)
    const record = await readDataRecord(directory, runId(specification))
    const isPromised = existsSync(runKey) && mayBePromised(record)
    if (isPromised || (await listCheckpoints(checkpoints)).length > 0)
      earlier.push({ directory, specification, record })
  }
  return earlier
}

function hasSameData({ specification, record }: EarlierRun, given: RunSpecification, data: SiteData['data']): boolean {
  const written = dataFiles(given)
  if (specification.data.kind !== given.data.kind) return false
  if (bringsOwnData(given)) return isDeepStrictEqual(dataFiles(specification), written)
  if (!bringsOwnData(specification)) {
    const leavesShippedText = written.length === 0 && data && !mayHaveOwnFiles(record)
    return !leavesShippedText && isDeepStrictEqual(dataFiles(specification), written)
  }
  if (!data || !record?.named) return true
  return isDeepStrictEqual(record.named, written) || isDeepStrictEqual(record.data, data.map(absolutePath))
}
