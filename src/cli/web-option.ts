import type { Command } from 'commander'
import { MurmurError } from '../core/errors.ts'
import { type Address, address } from './arguments.ts'
import type { CommandContext } from './command.ts'
import type { NetworkOptions } from './network-options.ts'
import type { OwnPage } from './web/open-page.ts'
import { PAGE_PORT } from './web/page-port.ts'

/** The option of commands whose peer browsers can join. */
export interface WebOption {
  /** True for the default port, in reach of whoever reaches the peer. */
  web?: Address | true
}

/** And of those with text. */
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

/** Serves the page until `resources` are disposed of. Undefined without --web. @throws MurmurError `USAGE`; see `openPage` */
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

/** Who reaches the peer also reaches the page. */
function reachOf(listen: readonly string[]): string {
  return listen.every(each => /^\/(ip4\/127\.|ip6\/::1\/)/.test(each)) ? '127.0.0.1' : '0.0.0.0'
}
