import { Registry } from 'prom-client'
import { commandName } from '../../core/command-name.ts'
import { version } from '../../core/version.ts'
import { metricsPage } from '../../dashboard/metrics/metrics-page.ts'
import { RunsDirectory } from '../../dashboard/runs/runs-directory.ts'
import { Dashboard } from '../../dashboard/server/dashboard.ts'
import { LiveSource, type LiveSourceInit } from '../../dashboard/sources/live-source.ts'
import type { Source } from '../../dashboard/sources/source.ts'
import type { CommandContext } from '../terminal/context.ts'
import { ownToken, remoteUrl } from './access.ts'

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

export interface OwnDashboard {
  source: LiveSource
  /** The registry for the metrics of this process's own connections. */
  mesh: Registry
}

/**
 * Serves a dashboard for the peers that this process runs, until `resources` are disposed of.
 * @param where the requested port, if any, and the address to listen on
 */
export async function ownDashboard(
  { clock, output }: Pick<CommandContext, 'clock' | 'output'>,
  { asked, host }: { asked: number | undefined; host: string },
  init: Pick<LiveSourceInit, 'name' | 'run' | 'specification' | 'directory'>,
  resources: AsyncDisposableStack,
): Promise<OwnDashboard> {
  const reopen = (directory: string): string =>
    `${commandName()} dashboard ${/\s/.test(directory) ? `"${directory}"` : directory}`
  const source = new LiveSource({ clock }, { ...init, kind: 'local', reopen })
  const mesh = new Registry()
  const options = { port: asked, anyPort: true, host, mesh }
  const { url, port, remoteUrl } = await serveDashboard({ clock }, source, options, resources)
  // The source ends before the server does, which then tells open pages that the run is over.
  resources.defer(() => source.stop())
  if (output.json) output.result({ type: 'dashboard', url, port, remoteUrl }, () => '')
  const taken = asked !== undefined && asked !== 0 && port !== asked ? ` (port ${asked} is taken)` : ''
  output.line(`Dashboard at ${url}${taken}`)
  if (remoteUrl) output.line(`From other machines: ${remoteUrl}`)
  return { source, mesh }
}
