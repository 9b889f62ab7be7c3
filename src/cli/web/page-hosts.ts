import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { networkInterfaces } from 'node:os'
import { isLoopback } from '../../http/access.ts'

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
  const far = names.length > 0 ? names : isAny ? await ownAddresses() : [host]
  return { ...(isAny && { near: 'localhost' }), far: [...new Set(far)] }
}

/**
 * Returns this machine's IPv4 addresses, first the one by which it reaches others. Some may be for containers alone.
 */
async function ownAddresses(): Promise<string[]> {
  const all = Object.values(networkInterfaces()).flatMap(each => each ?? [])
  const own = all.filter(({ family, internal }) => family === 'IPv4' && !internal).map(({ address }) => address)
  const first = await outgoingAddress()
  return own.toSorted((a, b) => Number(b === first) - Number(a === first))
}

/**
 * Returns the address of this machine's route to the internet, or undefined without a network. Nothing is sent: the
 * system only chooses a route.
 */
async function outgoingAddress(): Promise<string | undefined> {
  const socket = createSocket('udp4')
  try {
    const connected = once(socket, 'connect')
    socket.connect(9, '192.0.2.1') // reserved for documentation (RFC 5737)
    await connected
    return socket.address().address
  } catch {
    return undefined
  } finally {
    socket.close()
  }
}
