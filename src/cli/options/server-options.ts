import { type Command, InvalidArgumentError, Option } from 'commander'
import { type Address, address, integer } from './arguments.ts'
import { shareExpertOption } from './path-options.ts'

/** The default port on which a model is served. */
export const SERVE_PORT = 8788

/** The default port of the page through which browsers join. */
export const PAGE_PORT = 8789

export const corsOption = (): Option =>
  new Option('--cors <origin>', "Let web pages of this origin call the API, or '*' for all; repeatable").argParser(
    (text: string, before: readonly string[] = []) => [...before, originOf(text)],
  )

/**
 * Parses an origin into the form in which browsers send it. `URL.origin` would be "null" for the schemes of extensions
 * and desktop apps.
 */
function originOf(text: string): string {
  if (text === '*') return text
  const url = URL.parse(text)
  const origin = `${url?.protocol}//${url?.host}`
  if (url?.host && !url.host.includes('*') && [origin, `${origin}/`].includes(url.href)) return origin
  throw new InvalidArgumentError('Expected an origin without a path, such as http://localhost:5173.')
}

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

/** The options of commands whose peer can answer inference requests while it trains. */
export interface ServeOption {
  /** The address to serve on, or true for the default port on this machine. */
  serve?: Address | true
  share?: true
  shareExpert?: boolean
  cors?: string[]
}

export function addServeOption(command: Command): Command {
  return command
    .option(
      '--serve [address]',
      `Serve the current model with an OpenAI-compatible API, on this port or host:port (default: ${SERVE_PORT}, or a free port)`,
      address,
    )
    .option('--share', 'Also accept inference requests from members of the run; needs --serve')
    .addOption(shareExpertOption())
    .addOption(corsOption())
}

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
