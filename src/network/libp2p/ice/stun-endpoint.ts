import { peerIdFromString } from '@libp2p/peer-id'
import { getNetConfig, isNetworkAddress } from '@libp2p/utils'
import { CODE_P2P, type Multiaddr } from '@multiformats/multiaddr'
import { reachOf } from '../../reach.ts'
import { type Endpoint, endpointOf, isPlainTcp, isRelayed, isWebRtc } from '../addresses.ts'
import type { MurmurNode } from '../node.ts'

/** Where the relay of a relayed address answers STUN: on the UDP port with the number of its TCP port. */
export async function stunEndpoint(node: MurmurNode, relayed: Multiaddr): Promise<Endpoint | undefined> {
  const relay = peerIdFromString(relayed.getComponents().find(({ code }) => code === CODE_P2P)?.value ?? '')
  // The host in the relayed address is another peer's claim, and may be the private one of a cloud machine.
  const connection = node
    .getConnections(relay)
    .find(({ remoteAddr }) => !isRelayed(remoteAddr) && !isWebRtc(remoteAddr))
  if (!connection) return undefined
  const { remoteAddr, direction } = connection
  const { addresses } = await node.peerStore.get(relay)
  const announced = addresses
    .map(({ multiaddr }) => multiaddr)
    .filter(each => isPlainTcp(each) && isNetworkAddress(each))
  const { type, host } = getNetConfig(remoteAddr)
  // NAT hides IPv4 addresses, which a request over IPv6 would not reveal.
  const ipv4 = announced.find(each => getNetConfig(each).type === 'ip4' && reachOf(String(each)) === 'internet')
  if (type === 'ip6' && ipv4) return endpointOf(ipv4)
  const listening = direction === 'outbound' && isPlainTcp(remoteAddr) ? remoteAddr : announced[0]
  return listening && { ...endpointOf(listening), host }
}
