import { existsSync } from 'node:fs'
import { stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import type { Telemetry } from '../../core/events/telemetry.ts'
import { failedTo } from '../../core/files/storage.ts'
import { systemClock as clock } from '../../core/time/clock.ts'
import { notAdmitted } from '../../network/access/ticket.ts'
import type { Transport } from '../../network/transport.ts'
import { LEFT_PREFIX } from '../../run/checkpoint/run-directory.ts'
import { announceDeparture } from './departure.ts'

/** The milliseconds between two checks of the file, and for the others to take note. */
const MS = { look: 500, announcement: 5000 }

/**
 * The path of the empty file that marks a site as left. It names one run, so that the site can join the next training
 * round, or else the group of an enrolment.
 */
const fileOf = (directory: string, run: string): string => join(directory, LEFT_PREFIX + run)

/** Notes that the site of this directory leaves for good. If it runs, it tells the others and stops. @throws MurmurError `STORAGE_FAILED` */
export async function markLeft(directory: string, run: string): Promise<void> {
  const path = fileOf(directory, run)
  await writeFile(path, '').catch(failedTo('write', path))
}

export const hasLeft = (directory: string, run: string): boolean => existsSync(fileOf(directory, run))

/** Refuses to start a site that has left this run for good. @throws MurmurError `NOT_ADMITTED` */
export function refuseIfLeft(directory: string, run: string): void {
  if (hasLeft(directory, run))
    throw notAdmitted(
      'This site has left the run for good: join the next round, or as a new site with another --directory',
    )
}

/**
 * Watches for the mark that this site is to leave, and then tells the others.
 * @param until ends the watch
 * @returns a signal that fires once the others have been told
 */
export function whenLeft(
  { transport, telemetry }: { transport: Transport; telemetry: Telemetry },
  { directory, run }: { directory: string; run: string },
  until: AbortSignal,
): AbortSignal {
  const left = new AbortController()
  const watch = async (): Promise<void> => {
    // `stat` fails for as long as the file does not exist, which is the normal case.
    while (!(await stat(fileOf(directory, run)).catch(() => false))) await clock.sleep(MS.look, until)
    await announceDeparture({ transport, clock, run }, AbortSignal.timeout(MS.announcement))
    telemetry.record({ type: 'order', order: 'leave' })
    left.abort(new MurmurError({ code: 'CANCELLED', message: 'this site leaves the run' }))
  }
  watch().catch(() => {}) // the peer has stopped
  return left.signal
}
