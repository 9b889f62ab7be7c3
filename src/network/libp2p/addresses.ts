import { peerIdFromString } from '@libp2p/peer-id'
import { getNetConfig } from '@libp2p/utils'
import {
  CODE_P2P,
  CODE_P2P_CIRCUIT,
  CODE_TCP,
  CODE_WEBRTC,
  CODE_WS,
  CODE_WSS,
  type Multiaddr,
  multiaddr,
} from '@multiformats/multiaddr'
import { MurmurError } from '../../core/errors.ts'
import { byReach } from '../reach.ts'
import { fromUrl } from '../url-address.ts'

/**
 * The largest number of addresses stored for one peer. Their length is limited too, so that untrusted claims cannot
 * fill the memory.
 */
export const MAX_ADDRESSES = 8
export const MAX_ADDRESS_LENGTH = 256

/**
 * Parses an address that names its peer, as printed in an invitation: `/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...`.
 * @throws MurmurError `INVITATION_MALFORMED`
 */
export function parseInvitation(text: string): { address: Multiaddr; peer: string } {
  const address = tryParse(text)
  const peer = address && peerOf(address)
  if (!address || !peer) {
    throw new MurmurError({
      code: 'INVITATION_MALFORMED',
      message: `Expected an address such as /ip4/192.0.2.1/tcp/4001/p2p/12D3Koo..., got ${JSON.stringify(text.slice(0, MAX_ADDRESS_LENGTH))}${address ? ', which has no peer id. If it was cut off, copy the whole line again' : ''}`,
      details: { address: text.slice(0, MAX_ADDRESS_LENGTH) },
    })
  }
  return { address, peer }
}

/**
 * Parses an address like `parseInvitation`, but also accepts a URL or a bare address: a scheduler knows hosts and ports
 * before any peer has an id. Whoever answers there must still show a ticket to take part in a private run.
 * @throws MurmurError `INVITATION_MALFORMED`
 */
export function parseDialAddress(given: string): { address: Multiaddr; peer?: string } {
  const text = fromUrl(given)
  const address = /^\/(ip|dns)[46]?\/[^/]+\/tcp\/\d+(\/(ws|wss|tls\/ws))?$/.test(text) && tryParse(text)
  return address ? { address } : parseInvitation(text)
}

/**
 * Checks an address that this peer listens on or announces.
 * @throws MurmurError `USAGE`
 */
export function parseOwnAddress(text: string, option: 'listen' | 'announce' | 'webSockets'): Multiaddr {
  const address = tryParse(fromUrl(text))
  if (!address) {
    throw new MurmurError({
      code: 'USAGE',
      message: `Expected \`${option}\` to be addresses such as /ip4/0.0.0.0/tcp/4001, got ${JSON.stringify(text)}`,
      details: { option, value: text },
    })
  }
  return address
}

/** The TCP addresses to bind: WebSockets arrive on the same ports. @throws MurmurError `USAGE` */
export function portsToBind(listen: readonly Multiaddr[]): Multiaddr[] {
  const secure = listen.find(each => isSecureWebSocket(each) && !isRelayed(each))
  if (secure) {
    const message = `Cannot listen on ${secure}: put nginx, Caddy or an ingress in front of a TCP port, and pass its URL with --announce`
    throw new MurmurError({ code: 'USAGE', message })
  }
  return listen.flatMap(address => {
    if (!String(address).endsWith('/ws')) return [address]
    const tcp = address.decapsulateCode(CODE_WS)
    return listen.some(other => other.equals(tcp)) ? [] : [tcp]
  })
}

/** The usable ones of the addresses that a peer claims: well-formed, few, and naming that peer or none. */
export function usableAddresses(peer: string, texts: readonly string[]): Multiaddr[] {
  const usable: Multiaddr[] = []
  for (const text of texts.slice(0, MAX_ADDRESSES)) {
    const address = tryParse(text)
    if (!address) continue
    const named = peerOf(address)
    if (named === undefined) usable.push(address.encapsulate(`/p2p/${peer}`))
    else if (named === peer) usable.push(address)
  }
  return usable
}

/**
 * Sorts addresses so that those which reach furthest come first: public, private network, this machine. Direct ones,
 * those for browsers and those by relay take turns, because other peers store only a few.
 */
export function furthestFirst(addresses: readonly Multiaddr[]): Multiaddr[] {
  const kinds = Map.groupBy(addresses, kindOf)
  const turns = [...kinds.values()].flatMap(same =>
    same.toSorted((a, b) => byReach(String(a), String(b))).map((address, turn) => ({ address, turn })),
  )
  const order = turns.toSorted((a, b) => a.turn - b.turn || kindOf(a.address) - kindOf(b.address))
  return order.map(({ address }) => address)
}

function kindOf(address: Multiaddr): number {
  return 2 * Number(isRelayed(address)) + Number(isWebSocket(address))
}

export function isRelayed(address: Multiaddr): boolean {
  return address.getComponents().some(component => component.code === CODE_P2P_CIRCUIT)
}

export function isWebSocket(address: Multiaddr): boolean {
  return address.getComponents().some(({ code }) => code === CODE_WS || code === CODE_WSS)
}

export function isSecureWebSocket(address: Multiaddr): boolean {
  return /\/tcp\/\d+\/(wss|tls\/ws)\b/.test(String(address))
}

export function isWebRtc(address: Multiaddr): boolean {
  return address.getComponents().some(component => component.code === CODE_WEBRTC)
}

/** Whether an address leads straight to the peer's own TCP port. */
export function isPlainTcp(address: Multiaddr): boolean {
  const isTcp = address.getComponents().some(component => component.code === CODE_TCP)
  return isTcp && !isRelayed(address) && !isWebSocket(address)
}

export interface Endpoint {
  host: string
  port: number
}

export function endpointOf(address: Multiaddr): Endpoint {
  const { host, port = 0 } = getNetConfig(address)
  return { host, port }
}

/** The IP address to which these listen addresses confine a peer; undefined if it may use all. */
export function confinedTo(listen: readonly Multiaddr[]): string | undefined {
  const direct = listen.filter(isPlainTcp).toSorted((a, b) => byReach(String(a), String(b)))
  const hosts = direct.map(address => endpointOf(address).host)
  return hosts.some(host => host === '0.0.0.0' || host === '::') ? undefined : hosts[0]
}

/**
 * The order in which to dial. A silent address costs six seconds, and home routers drop inbound IPv6, so a relay precedes IPv6 of the
 * same reach. A direct connection is then sought in the background.
 */
export function byDialOrder(a: Multiaddr, b: Multiaddr): number {
  const rank = (address: Multiaddr): number => {
    if (String(address).startsWith('/ip6/')) return isRelayed(address) ? 2 : 3
    return Number(isRelayed(address))
  }
  return byReach(String(a), String(b)) || rank(a) - rank(b) || kindOf(a) - kindOf(b)
}

/** The IP address from which a connection comes. For a relayed connection it is the relay's multiaddr. */
export function originOf(address: Multiaddr): string {
  const [relay] = isRelayed(address) ? address.toString().split('/p2p-circuit') : []
  return relay ?? getNetConfig(address).host
}

/** The peer at the far end: the last one named, and none if that is only the relay. */
function peerOf(address: Multiaddr): string | undefined {
  const last = address.getComponents().at(-1)
  return last?.code === CODE_P2P && last.value !== undefined && isPeerId(last.value) ? last.value : undefined
}

function isPeerId(text: string): boolean {
  try {
    peerIdFromString(text)
    return true
  } catch {
    return false
  }
}

function tryParse(text: string): Multiaddr | undefined {
  if (text.length > MAX_ADDRESS_LENGTH) return undefined
  try {
    const address = multiaddr(text)
    return address.getComponents().length > 0 ? address : undefined
  } catch {
    return undefined
  }
}
