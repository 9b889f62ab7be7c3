import { once } from 'node:events'
import { recordingOf } from '../../dashboard/runs/runs-directory.ts'
import type { Source } from '../../dashboard/sources/source.ts'
import type { Health } from '../../http/probes.ts'
import type { CommandContext } from '../terminal/context.ts'
import { openSource, placeToShow, readRounds, runsAt } from './open-source.ts'
import { serveDashboard } from './serve-dashboard.ts'

interface ShowDashboardInit {
  /** The port to listen on. Undefined means the default port, or any free one if that is taken. */
  port?: number
  host: string
  /** Seconds to wait for the run of an invitation. */
  waitTimeout?: number
}

const ROUNDS_MS = 3000

/** Serves what a run directory or an invitation leads to until the signal fires. */
export async function showDashboard(
  context: CommandContext,
  { port: asked, host, waitTimeout }: ShowDashboardInit,
  given: string | undefined,
): Promise<void> {
  const { output, interrupt, signal } = context
  interrupt.describeStop('closing connections')
  await using resources = new AsyncDisposableStack()
  const where = await placeToShow(context, given)
  const runs = await runsAt(context, where)
  const found = (await runs?.runs()) ?? []
  const several = found.length > 1 ? runs : undefined
  let recording = found[0] && recordingOf(found[0])
  let opened = new AsyncDisposableStack()
  resources.defer(() => opened.disposeAsync())
  const first = several ? undefined : await openSource(context, where, opened, waitTimeout)
  const { mesh, directory } = first ?? {}
  let source = first?.source
  if (source) source.rounds = (await readRounds(directory))?.table
  const served = { port: asked, anyPort: asked === undefined, host, mesh }
  const { url, port, remoteUrl, show } = await serveDashboard(context, several ?? source!, served, resources)
  context.probes?.add({ health: () => healthOf(source?.sources() ?? []) })
  output.result({ type: 'dashboard', url, port, remoteUrl }, () => url)
  if (remoteUrl) output.line(`From other machines: ${remoteUrl}`)
  output.line('Press Ctrl-C to stop')
  const look = async (shown: Source, path: string): Promise<void> => {
    const [run, another] = await runs!.runs().catch(() => [])
    // A source reads no further once its folder is gone, so records that come back are opened anew.
    if (!run) recording = undefined
    if (another) {
      source = undefined
      await show({ runs: runs! })
      return await opened.disposeAsync()
    }
    const rounds = await readRounds(path)
    shown.rounds = rounds?.table
    // The next round takes over the directory with records of its own, and so does a run that replaces a deleted one.
    if (!run || recordingOf(run) === recording) return
    await using next = new AsyncDisposableStack()
    source = (await openSource(context, path, next)).source
    source.rounds = rounds?.table
    recording = recordingOf(run)
    await show({ source })
    await opened.disposeAsync()
    opened = next.move()
  }
  while (source && directory !== undefined && !signal.aborted) {
    // The sleep rejects only when the signal fires, which ends this loop.
    await context.clock.sleep(ROUNDS_MS, signal).catch(() => {})
    // The directory's files may be being moved for a new training round. The next look will do.
    if (!signal.aborted) await look(source, directory).catch(() => {})
  }
  if (!signal.aborted) await once(signal, 'abort')
}

/**
 * Derives the server's health from its sources. It stays ready after the run has ended, because the page then shows the
 * run's history, which a restart would lose.
 */
function healthOf(sources: ReturnType<Source['sources']>): Health {
  if (sources.some(({ problem }) => problem !== null)) return { status: 'broken', live: false, ready: false }
  const ready = !sources.some(({ state }) => state === 'connecting')
  return { status: ready ? 'ok' : 'connecting', live: true, ready }
}
