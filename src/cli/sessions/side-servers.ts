import { usage } from '../../core/errors.ts'
import type { LiveSourceInit } from '../../dashboard/sources/live-source.ts'
import type { TrainedModelInit } from '../../run/model/trained-language-model.ts'
import type { NetworkOptions } from '../options/network-options.ts'
import type { DashboardOption, ServeOption, SharedTextOption } from '../options/server-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import type { OwnPage } from './open-page.ts'
import type { OwnDashboard } from './serve-dashboard.ts'
import type { SharingPeer } from './serve-trained.ts'

// The servers that a command may run beside its peer. Each is loaded only if its option is given.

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
  const { ownDashboard } = await import('./serve-dashboard.ts')
  const asked = dashboard === true ? undefined : dashboard
  return await ownDashboard(context, { asked, host }, init, resources)
}

/**
 * Serves the model that this command's peer trains until `resources` are disposed of, and prints its URL.
 * @returns the URL, or undefined without --serve
 */
export async function serveTrained(
  context: CommandContext,
  { serve, share, shareExpert, cors }: ServeOption,
  trained: TrainedModelInit & SharingPeer,
  resources: AsyncDisposableStack,
): Promise<string | undefined> {
  if (serve === undefined) {
    if (!share && !cors) return undefined
    throw usage(`Expected \`--serve\` beside \`${share ? '--share' : '--cors'}\``)
  }
  const { openTrained } = await import('./serve-trained.ts')
  return await openTrained(context, { ...(serve !== true && serve), share, shareExpert, cors }, trained, resources)
}

/**
 * Serves the page through which browsers join, until `resources` are disposed of. Returns undefined without --web.
 * @throws MurmurError `USAGE`; see `openPage`
 */
export async function serveWeb(
  context: CommandContext,
  { web, shareText, listen, announce = [] }: SharedTextOption & Pick<NetworkOptions, 'listen' | 'announce'>,
  resources: AsyncDisposableStack,
): Promise<OwnPage | undefined> {
  if (web === undefined) {
    if (!shareText) return undefined
    throw usage('Expected `--web` beside `--share-text`')
  }
  const { openPage } = await import('./open-page.ts')
  const { host = reachOf(listen), port } = web === true ? {} : web
  return await openPage(context, { host, port, announced: announce }, resources)
}

/** Returns the address to serve the page on: loopback if the peer listens only there, and else all interfaces. */
function reachOf(listen: readonly string[]): string {
  return listen.every(each => /^\/(ip4\/127\.|ip6\/::1\/)/.test(each)) ? '127.0.0.1' : '0.0.0.0'
}
