import { existsSync } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { Registry } from 'prom-client'
import type { TextTable } from '../../dashboard/api/run.ts'
import { RunsDirectory } from '../../dashboard/runs/runs-directory.ts'
import { LiveSource } from '../../dashboard/sources/live-source.ts'
import { RunDirectorySource } from '../../dashboard/sources/run-directory-source.ts'
import type { Source } from '../../dashboard/sources/source.ts'
import { LEFT_PREFIX, ROUNDS, runPaths } from '../../run/checkpoint/run-directory.ts'
import { continuedDirectory } from '../../tasks/latest-directory.ts'
import type { RoundsView } from '../../tasks/rounds/rounds-view.ts'
import { invitationFromEnvironment } from '../../tasks/secrets.ts'
import type { CommandContext } from '../terminal/context.ts'

/** Where runs are written by default. */
const DEFAULT_DIRECTORY = 'runs/murmuration'

const defaultPlace = (): string => invitationFromEnvironment() ?? DEFAULT_DIRECTORY

/** Returns what a user means to look at: an invitation, or the directory in which the named run goes on. */
export async function placeToShow(context: CommandContext, where = defaultPlace()): Promise<string> {
  return (await isInvitation(where)) ? where : await continuedDirectory(context, where)
}

export interface OpenedSource {
  source: Source
  /** Metrics of the observer's own connections. */
  mesh?: Registry
  /** The run directory, unless the source is an invitation. */
  directory?: string
}

/**
 * Opens and starts the source that a run directory or an invitation leads to. It is stopped with `resources`.
 * @throws MurmurError `USAGE`, `STORAGE_FAILED`, `RECORD_INVALID`, `INVITATION_MALFORMED`, `PEER_UNREACHABLE`,
 * `RUN_MISMATCH`
 */
export async function openSource(
  { clock, signal }: Pick<CommandContext, 'clock' | 'signal'>,
  where: string,
  resources: AsyncDisposableStack,
  waitTimeout?: number,
): Promise<OpenedSource> {
  if (await isInvitation(where)) {
    const { parseInvitation } = await import('../../run/access/invitation.ts')
    const { observeRun } = await import('../../peer/observe.ts')
    const { Registry } = await import('prom-client')
    const invitation = parseInvitation(where)
    // Without the ticket: whoever may see the dashboard may not be allowed to join the run.
    const source = new LiveSource({ clock }, { kind: 'status', name: invitation.address })
    const mesh = new Registry()
    const observing = await observeRun(
      invitation,
      {
        metrics: mesh,
        waitTimeout,
        onRun: run => source.describe(run),
        onStatus: (peer, status) => source.receive(peer, status),
      },
      signal,
    )
    resources.defer(() => observing.stop())
    return { source, mesh }
  }
  if ((await hasRounds(where)) && !existsSync(runPaths(where).events)) {
    const source = new LiveSource({ clock }, { kind: 'local', name: where })
    return { source, directory: where }
  }
  const source = new RunDirectorySource({ clock }, { path: where })
  resources.defer(() => source.stop())
  await source.start(signal)
  return { source, directory: where }
}

/**
 * Whether a directory belongs to a run in training rounds. It has no records between two rounds, or before the first.
 */
async function hasRounds(path: string): Promise<boolean> {
  return (await readRounds(path)) !== undefined
}

/** Reads a directory's training rounds. The schema of runs is loaded only if the directory has a site's own files. */
export async function readRounds(
  path: string | undefined,
  reached?: readonly string[],
): Promise<(RoundsView & { table: TextTable }) | undefined> {
  const names = [ROUNDS, 'enrolment.json', 'terms.json']
  if (path === undefined || !names.some(name => existsSync(join(path, name)))) return undefined
  const { readRoundsView, roundsTable } = await import('../../tasks/rounds/rounds-view.ts')
  const view = await readRoundsView(path, reached)
  return view && { ...view, table: roundsTable(view) }
}

/** Says that a site has left, if it has. Loads the schema of runs only for a directory in which `murmur leave` was used. */
export async function readDeparture(path: string | undefined): Promise<string | undefined> {
  // A path that is no readable folder, such as a file of events, holds no record of a departure.
  if (path === undefined || !(await readdir(path).catch(() => [])).some(name => name.startsWith(LEFT_PREFIX)))
    return undefined
  return await (await import('../../tasks/rounds/site-states.ts')).departureText(path)
}

/** Returns the runs that are recorded in a place, or undefined for an invitation. */
export async function runsAt(
  { clock }: Pick<CommandContext, 'clock'>,
  where: string,
): Promise<RunsDirectory | undefined> {
  return (await isInvitation(where)) ? undefined : new RunsDirectory({ clock }, where)
}

/** The runs of a directory that has more than one; undefined for anything else. @throws MurmurError `STORAGE_FAILED` */
export async function severalRuns(
  context: Pick<CommandContext, 'clock'>,
  where: string,
): Promise<RunsDirectory | undefined> {
  const directory = await runsAt(context, where)
  return directory && (await directory.runs()).length > 1 ? directory : undefined
}

/**
 * Whether a text is an invitation. Multiaddrs begin with a slash, as absolute paths do, so what exists on disk is a
 * path.
 */
async function isInvitation(text: string): Promise<boolean> {
  const { unwrapInvitation } = await import('../../run/access/invitation.ts')
  if (!/^\/(ip4|ip6|dns|dns4|dns6|dnsaddr|p2p|unix)\//.test(unwrapInvitation(text))) return false
  return await stat(text).then(
    () => false,
    () => true,
  )
}
