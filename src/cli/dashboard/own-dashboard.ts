import { Registry } from 'prom-client'
import { LiveSource, type LiveSourceInit } from '../../dashboard/sources/live-source.ts'
import type { CommandContext } from '../command.ts'
import { serveDashboard } from './serve.ts'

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
  init: Pick<LiveSourceInit, 'name' | 'run' | 'specification'>,
  resources: AsyncDisposableStack,
): Promise<OwnDashboard> {
  const source = new LiveSource({ clock }, { ...init, kind: 'local' })
  resources.defer(() => source.stop())
  const mesh = new Registry()
  const options = { port: asked, anyPort: true, host, mesh }
  const { url, port, remoteUrl } = await serveDashboard({ clock }, source, options, resources)
  if (output.json) output.result({ type: 'dashboard', url, port, remoteUrl }, () => '')
  const taken = asked !== undefined && asked !== 0 && port !== asked ? ` (port ${asked} is taken)` : ''
  output.line(`Dashboard at ${url}${taken}`)
  if (remoteUrl) output.line(`From other machines: ${remoteUrl}`)
  return { source, mesh }
}
