import type { Command } from 'commander'
import { MurmurError } from '../core/errors.ts'
import { type Address, address } from './arguments.ts'
import type { CommandContext } from './command.ts'
import type { NetworkOptions } from './network-options.ts'
import type { OwnPage } from './web/open-page.ts'
import { PAGE_PORT } from './web/page-port.ts'

/** The option of commands whose peer browsers can join. */
export interface WebOption {
  /** The page's address, or true for the default port, reachable from wherever the peer is. */
  web?: Address | true
}

/** The further option of commands whose peer can give its training text to browsers. */
export interface SharedTextOption extends WebOption {
  shareText?: true
}

export function addWebOption(command: Command): Command {
  return command.option(
    '--web [address]',
    `Let browsers join through a link and QR code, served on this port or host:port (default: ${PAGE_PORT}, or a free port)`,
    address,
  )
}

export function addSharedTextOption(command: Command): Command {
  return addWebOption(command).option(
    '--share-text',
    "Let browsers that join read this peer's text, if it does not ship with murmur; needs --web",
  )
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
    throw new MurmurError({ code: 'USAGE', message: 'Expected `--web` beside `--share-text`' })
  }
  const { openPage } = await import('./web/open-page.ts')
  const { host = reachOf(listen), port } = web === true ? {} : web
  return await openPage(context, { host, port, announced: announce }, resources)
}

/** Returns the address to serve the page on: loopback if the peer listens only there, and else all interfaces. */
function reachOf(listen: readonly string[]): string {
  return listen.every(each => /^\/(ip4\/127\.|ip6\/::1\/)/.test(each)) ? '127.0.0.1' : '0.0.0.0'
}
