import type { Command } from 'commander'
import type { LiveSourceInit } from '../dashboard/sources/live-source.ts'
import { integer } from './arguments.ts'
import type { CommandContext } from './command.ts'
import type { OwnDashboard } from './dashboard/own-dashboard.ts'

/** Options of commands that can serve the dashboard while they train. */
export interface DashboardOption {
  /** The dashboard's port, or true for the default port. */
  dashboard?: number | true
  dashboardHost: string
}

export function addDashboardOption(command: Command): Command {
  return command
    .option('--dashboard [port]', 'Serve the dashboard, on port 8787 or another free one', integer(0, 65_535))
    .option(
      '--dashboard-host <address>',
      'Address of the dashboard; outside loopback, its link contains an access token',
      '127.0.0.1',
    )
}

/**
 * Serves a dashboard of this command's peers until `resources` are disposed of, and prints its address. Returns
 * undefined without --dashboard. @throws MurmurError `PORT_IN_USE` for an address of another machine
 */
export async function openDashboard(
  context: Pick<CommandContext, 'clock' | 'output'>,
  { dashboard, dashboardHost: host }: DashboardOption,
  init: Pick<LiveSourceInit, 'name' | 'run' | 'specification'>,
  resources: AsyncDisposableStack,
): Promise<OwnDashboard | undefined> {
  if (dashboard === undefined) return undefined
  const { ownDashboard } = await import('./dashboard/own-dashboard.ts')
  const asked = dashboard === true ? undefined : dashboard
  return await ownDashboard(context, { asked, host }, init, resources)
}
