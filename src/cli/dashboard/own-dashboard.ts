import { Registry } from 'prom-client'
import { commandName } from '../../core/command-name.ts'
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
