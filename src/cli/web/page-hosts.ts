import { isLoopback } from '../../http/access.ts'
import { defaultRouteAddress } from '../../network/default-route.ts'
import { outwardAddresses } from '../../network/interfaces.ts'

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
