import type { Registry } from 'prom-client'
import { version } from '../../core/version.ts'
import { metricsPage } from '../../dashboard/metrics/metrics-page.ts'
import { RunsDirectory } from '../../dashboard/runs/runs-directory.ts'
import { Dashboard } from '../../dashboard/server/dashboard.ts'
import type { Source } from '../../dashboard/sources/source.ts'
import { ownToken, remoteUrl } from '../access.ts'
import type { CommandContext } from '../command.ts'

export interface ServeOptions {
  /** The port to listen on. Undefined means the default port. */
  port?: number
  /** Whether to use any free port if `port` is taken. */
  anyPort: boolean
  host: string
  /** Metrics of this process's own connections. */
  mesh?: Registry
}

interface ServedDashboard {
  url: string
  port: number
  /** The URL for other machines, if the server listens on all addresses. */
  remoteUrl?: string
  show: Dashboard['show']
}

/** Serves a source, or a directory of several runs, until `resources` are disposed of. @throws MurmurError `PORT_IN_USE`, `USAGE` for an invalid token */
export async function serveDashboard(
  { clock }: Pick<CommandContext, 'clock'>,
  shown: Source | RunsDirectory,
  { port, anyPort, host, mesh }: ServeOptions,
  resources: AsyncDisposableStack,
): Promise<ServedDashboard> {
  const dashboard = new Dashboard(
    shown instanceof RunsDirectory ? { clock, runs: shown } : { clock, source: shown, metrics: metricsPage(mesh) },
    { host, port, anyPort, token: ownToken('MURMUR_DASHBOARD_TOKEN'), version: version() },
  )
  resources.defer(() => dashboard.stop())
  const served = await dashboard.start()
  return { ...served, remoteUrl: await remoteUrl(host, served.url), show: next => dashboard.show(next) }
}
