/** The places from which an address can be dialled, furthest first. */
const REACHES = ['internet', 'network', 'machine'] as const

export type Reach = (typeof REACHES)[number]

const MACHINE = /^\/(ip4\/127\.|ip6\/::1\/|dns[46]?\/localhost\/)/i

const NETWORK: readonly RegExp[] = [
  /^\/ip4\/(10|172\.(1[6-9]|2\d|3[01])|192\.168)\./, // RFC 1918
  /^\/ip4\/100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7])\./, // carrier-grade NAT, Tailscale
  /^\/ip4\/(169\.254|192\.0\.0|198\.1[89])\./, // link-local, 464XLAT, the tunnels of proxies
  /^\/(ip6\/f[c-e][0-9a-f]{2}:|ip6zone\/)/i, // unique local, link-local
  /^\/dns[46]?\/([^./]+|[^/]+\.(local|internal|home\.arpa))\//i,
]

/**
 * Says from where a multiaddr or an invitation can be dialled, firewalls aside. A relayed address reaches as far as its
 * relay.
 */
export function reachOf(address: string): Reach {
  if (MACHINE.test(address)) return 'machine'
  return NETWORK.some(range => range.test(address)) ? 'network' : 'internet'
}

/** Sorts what reaches further first. */
export function byReach(a: string, b: string): number {
  return REACHES.indexOf(reachOf(a)) - REACHES.indexOf(reachOf(b))
}

/** The address of the relay in a relayed address; none for a direct one. */
export function relaysOf(address: string): string[] {
  const at = address.indexOf('/p2p-circuit/')
  return at < 0 ? [] : [address.slice(0, at)]
}
