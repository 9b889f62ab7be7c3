import { RELAY_V2_HOP_CODEC } from '@libp2p/circuit-relay-v2'
import { CODE_P2P, type Multiaddr } from '@multiformats/multiaddr'
import { systemClock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { reachOf } from '../reach.ts'
import { isHttps } from '../url-address.ts'
import { isRelayed, isWebSocket } from './addresses.ts'
import { dialAddress } from './connections.ts'
import type { MurmurNode } from './node.ts'

/** Milliseconds to reach a relay and get a reservation. */
const RESERVATION_MS = 10_000
const POLL_MS = 50

/**
 * Waits until one of the bootstrap nodes relays for this node, or none will.
 * @returns this node's address through it, with the relay's address as the user gave it: a cloud machine knows only its private one
 */
export async function relayedAddresses(
  node: MurmurNode,
  bootstrap: readonly Multiaddr[],
  signal: AbortSignal,
): Promise<string[]> {
  const relays = bootstrap.filter(address => !isRelayed(address) && reachOf(String(address)) !== 'machine')
  const through = (relay: Multiaddr): Promise<string> =>
    withDeadline(systemClock, RESERVATION_MS, 'A reservation at a relay', signal, until => reserved(node, relay, until))
  try {
    const address = await Promise.any(relays.map(through))
    // Most joiners have no IPv6, while the relay may well have IPv4 too.
    const byIpv4 = node
      .getMultiaddrs()
      .filter(each => isRelayed(each) && !isWebSocket(each))
      .map(String)
      .find(each => each.startsWith('/ip4/') && reachOf(each) === 'internet')
    // A joiner behind a proxy may have no other way to the relay.
    const byHttps = isHttps(address) ? [] : node.getMultiaddrs().filter(isRelayed).map(String).filter(isHttps)
    return [...(address.startsWith('/ip6/') && byIpv4 ? [byIpv4] : []), address, ...byHttps.slice(0, 1)]
  } catch {
    signal.throwIfAborted()
    return []
  }
}

async function reserved(node: MurmurNode, relay: Multiaddr, signal: AbortSignal): Promise<string> {
  const { remotePeer } = await dialAddress(node, relay, signal)
  while (!node.getMultiaddrs().some(address => String(address).includes(`/p2p/${remotePeer}/p2p-circuit/`))) {
    // The store rejects for a peer that it does not know yet, and the next poll asks again.
    const known = await node.peerStore.get(remotePeer).catch(() => undefined)
    // Only identify stores the agent, and with it the complete list of protocols.
    if (known?.metadata.has('AgentVersion') && !known.protocols.includes(RELAY_V2_HOP_CODEC)) {
      throw new Error(`${remotePeer} is not a relay`)
    }
    await systemClock.sleep(POLL_MS, signal)
  }
  return `${relay.decapsulateCode(CODE_P2P)}/p2p/${remotePeer}/p2p-circuit/p2p/${node.peerId}`
}
