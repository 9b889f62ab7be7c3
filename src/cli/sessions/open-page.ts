import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { cacheDirectory } from '../../core/files/cache-directory.ts'
import { isLoopback } from '../../http/access.ts'
import { defaultRouteAddress } from '../../network/default-route.ts'
import { outwardAddresses } from '../../network/interfaces.ts'
import { WebSocketGate } from '../../network/libp2p/web-socket-gate.ts'
import type { NewestModel } from '../../web/server/model-routes.ts'
import { packedFiles } from '../../web/server/packed-files.ts'
import { type PageAccess, PageServer } from '../../web/server/page-server.ts'
import { storedCertificate } from '../../web/server/stored-certificate.ts'
import { PAGE_PORT } from '../options/server-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { qrCode } from '../terminal/qr-code.ts'

/** Names and addresses at which browsers find a page. */
export interface PageHosts {
  /**
   * The host for browsers on this machine, which trust it without a certificate; absent if the page is not served
   * there.
   */
  near?: 'localhost'
  /** The hosts for other devices, the likeliest first. */
  far: readonly string[]
}

/**
 * Returns the hosts at which browsers can reach the page of `--web`.
 * @param host the address that the page is served on
 * @param announced multiaddrs by which others know this machine, such as /dns4/example.org/tcp/4001
 */
export async function pageHosts(host: string, announced: readonly string[]): Promise<PageHosts> {
  if (isLoopback(host)) return { near: 'localhost', far: [] }
  const isAny = host === '0.0.0.0' || host === '::'
  const names = announced.flatMap(address => /^\/(?:ip4|ip6|dns[46]?)\/([^/]+)/.exec(address)?.[1] ?? [])
  const far = names.length > 0 ? names : isAny ? outwardAddresses(await defaultRouteAddress()) : [host]
  return { ...(isAny && { near: 'localhost' }), far: [...new Set(far)] }
}

export interface PageInit {
  host: string
  /** The port to serve on. If it is taken, any free one is used. @default 8789 */
  port?: number
  /** The multiaddrs by which others know this machine; see `pageHosts`. */
  announced: readonly string[]
}

/** The page with which browsers join this command's peer. */
export interface OwnPage {
  /** The gate through which the peer's transport accepts the browsers' WebSockets. */
  gate: WebSocketGate
  /** Lets browsers in, and prints the links. @returns the URL for other devices, or else the one for this machine */
  admit(access: Omit<PageAccess, 'token'>): string
  /** Lets browsers download the model and generate with it; see `PageServer.offer`. */
  offer(model: NewestModel): void
}

/** Serves the page until `resources` are disposed of. @throws MurmurError `PORT_IN_USE`, `STORAGE_FAILED` */
export async function openPage(
  { clock, output }: Pick<CommandContext, 'clock' | 'output'>,
  { host, port: asked = PAGE_PORT, announced }: PageInit,
  resources: AsyncDisposableStack,
): Promise<OwnPage> {
  const hosts = await pageHosts(host, announced)
  const { near, far } = hosts
  const kept = join(cacheDirectory(process.env), 'page-certificate.pem')
  const certificate = far.length > 0 ? await storedCertificate(kept, ['localhost', ...far], clock.date()) : undefined
  const packed = packedFiles(() => output.line('Bundling the code for browsers; they can join in a few seconds'))
  packed.catch((error: Error) =>
    output.warn(`browsers cannot join, as their code could not be bundled: ${error.message}`),
  )
  const server = new PageServer({ host, port: asked, anyPort: true, certificate, packed })
  resources.defer(() => server.stop())
  const port = await server.start()
  const gate = new WebSocketGate(webSocketAddresses(hosts, port))
  server.onUpgrade(gate.upgrade)
  return {
    gate,
    offer: model => server.offer(model),
    admit(access) {
      const { admission } = access.invitation
      // Only a page on loopback needs no token. Others can reach any other, even if this machine has no address yet.
      const token = isLoopback(host) ? undefined : admission && tokenOf(admission)
      server.admit({ ...access, token }, port)
      const query = token === undefined ? '' : `?token=${token}`
      const url = near && `http://${near}:${port}/${query}`
      const remoteUrls = far.map(each => `https://${each.includes(':') ? `[${each}]` : each}:${port}/${query}`)
      output.event({ type: 'page', url, port, remoteUrls })
      const taken = asked !== 0 && port !== asked ? ` (port ${asked} is taken)` : ''
      if (url) output.line(`Join with a browser: ${url}${taken}`)
      showRemote(output, remoteUrls)
      return remoteUrls[0] ?? url!
    },
  }
}

/** Derives the link's token from the run's invitation, so that it is valid as long, and is as hard to guess. */
function tokenOf(admission: string): string {
  return createHash('sha256').update(`page ${admission}`).digest('base64url').slice(0, 22)
}

function webSocketAddresses({ near, far }: PageHosts, port: number): string[] {
  const kindOf = (host: string) => (host.includes(':') ? 'ip6' : /^[\d.]+$/.test(host) ? 'ip4' : 'dns4')
  return [
    ...far.map(host => `/${kindOf(host)}/${host}/tcp/${port}/tls/ws`),
    ...(near ? [`/ip4/127.0.0.1/tcp/${port}/ws`] : []),
  ]
}

function showRemote(output: CommandContext['output'], [first, ...others]: readonly string[]): void {
  if (first === undefined) return
  output.line(`From a phone or another computer: ${first}`)
  output.picture(() => qrCode(first))
  if (others.length > 0) output.line(`  or at ${others.map(url => new URL(url).hostname).join(', ')}`)
  output.line("  The browser will warn about this machine's self-signed certificate: choose to continue.")
}
