import { once } from 'node:events'
import type { Source } from '../../dashboard/sources/source.ts'
import type { Health } from '../../http/probes.ts'
import type { CommandContext } from '../command.ts'
import { openSource, severalRuns } from './open-source.ts'
import { serveDashboard } from './serve.ts'

export interface ShowDashboardInit {
  /** Undefined is the usual one, or any free one if that is taken. */
  port?: number
  host: string
  /** Seconds to wait for the run of an invitation. */
  waitTimeout?: number
}

/** Serves what a run directory or an invitation leads to until the signal fires. */
export async function showDashboard(
  context: CommandContext,
  where: string | undefined,
  { port: asked, host, waitTimeout }: ShowDashboardInit,
): Promise<void> {
  const { output, interrupt, signal } = context
  interrupt.describeStop('closing connections')
  await using resources = new AsyncDisposableStack()
  const several = await severalRuns(context, where)
  const { source, mesh } = several ? { source: several } : await openSource(context, where, resources, waitTimeout)
  const served = { port: asked, anyPort: asked === undefined, host, mesh }
  const { url, port, remoteUrl } = await serveDashboard(context, source, served, resources)
  context.probes?.add({ health: () => healthOf('sources' in source ? source.sources() : []) })
  output.result({ type: 'dashboard', url, port, remoteUrl }, () => url)
  if (remoteUrl) output.line(`From other machines: ${remoteUrl}`)
  output.line('Press Ctrl-C to stop')
  if (!signal.aborted) await once(signal, 'abort')
}

/** It stays ready after the run has ended: the page then shows its history, which a restart would lose. */
function healthOf(sources: ReturnType<Source['sources']>): Health {
  if (sources.some(({ problem }) => problem !== null)) return { status: 'broken', live: false, ready: false }
  const ready = !sources.some(({ state }) => state === 'connecting')
  return { status: ready ? 'ok' : 'connecting', live: true, ready }
}
