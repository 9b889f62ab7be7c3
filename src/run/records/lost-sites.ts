import { dirname, join } from 'node:path'
import type { MissingSite } from '../../core/events/telemetry.ts'
import type { OpenedCheckpoint } from '../checkpoint/open-checkpoint.ts'
import { openReportStore } from './report-files.ts'
import { isLost } from './result-text.ts'

/**
 * Reads from a directory's report which sites this run has lost; none if it has not finished.
 * @throws MurmurError `STORAGE_FAILED`, `FORMAT_TOO_NEW`
 */
export async function readLostSites(directory: string, run: string): Promise<MissingSite[]> {
  const { sites = [] } = (await openReportStore(directory, run)).report ?? {}
  return sites.flatMap(({ id, name, missing }) => (missing ? { peer: id, name, reason: missing } : [])).filter(isLost)
}

/** Returns the sites that a checkpoint's run has lost. Only the final checkpoint says so itself, and the best one does not. */
export async function lostSitesOf({ path, state }: Pick<OpenedCheckpoint, 'path' | 'state'>): Promise<MissingSite[]> {
  const own = state.progress?.result?.missing.filter(isLost)
  // A checkpoint can be used without a readable report.
  return own ?? (await readLostSites(join(dirname(path), '..'), state.runId).catch(() => []))
}
