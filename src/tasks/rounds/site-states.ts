import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { isLocked } from '../../core/files/file-lock.ts'
import type { Announcer } from '../../peer/rounds/announcer.ts'
import { readEnrolment } from '../../peer/rounds/enrolment.ts'
import { hasLeft } from '../../peer/sites/left-file.ts'
import { readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { TaskContext } from '../context.ts'

/**
 * Asks the sites that are enrolled for rounds for their states, until `resources` are disposed of.
 * @returns undefined unless the directory is an organizer's, and no running process in it already hears the sites
 */
export async function askSites(
  { signal }: TaskContext,
  directory: string,
  hearMs: number,
  resources: AsyncDisposableStack,
): Promise<Announcer | undefined> {
  const paths = runPaths(directory)
  if (hearMs === 0 || !existsSync(join(directory, 'enrolled.json'))) return undefined
  const { readEnrolment, stayLock } = await import('../../peer/rounds/enrolment.ts')
  if ((await isLocked(paths.lock, signal)) || (await isLocked(stayLock(paths), signal))) return undefined
  // A user who may not read the keys still gets the stored states.
  const enrolment = await readEnrolment(paths).catch(() => undefined)
  if (!enrolment?.key) return undefined
  const { visitSites } = await import('../../peer/rounds/organize.ts')
  return await visitSites({ paths, enrolment, hearMs }, resources, signal)
}

/**
 * Returns what `murmur status` says after `murmur leave`. It is undefined if the site has not left, or has since joined
 * another run.
 */
export async function departureText(directory: string): Promise<string | undefined> {
  const paths = runPaths(directory)
  const enrolment = await readEnrolment(paths)
  const run = await readRunSpecification(paths)
  if (enrolment && hasLeft(directory, enrolment.group)) return 'This site has left all rounds for good.'
  return run && hasLeft(directory, runId(run)) ? 'This site has left the run for good.' : undefined
}
