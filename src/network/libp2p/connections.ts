import type { Connection } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { isPlainTcp } from './addresses.ts'
import type { MurmurNode } from './node.ts'

/** The fastest open one of a peer's connections: TCP, which has lanes, then any other direct one, then a relayed one. */
export function bestConnection(connections: readonly Connection[]): Connection | undefined {
  const open = connections.filter(({ status }) => status === 'open')
  return open.find(({ remoteAddr }) => isPlainTcp(remoteAddr)) ?? open.find(({ direct }) => direct) ?? open[0]
}

/**
 * Dials an address, and once more if the connection closes meanwhile. A relay may be dialled by its URL and by its peer
 * id at once. libp2p then closes the later connection as a duplicate, and fails whoever else waited for it, although
 * the earlier one is open.
 */
export async function dialAddress(node: MurmurNode, address: Multiaddr, signal: AbortSignal): Promise<Connection> {
  try {
    return await node.dial(address, { signal })
  } catch (error) {
    if (!(error instanceof Error) || error.name !== 'ConnectionClosedError') throw error
    return await node.dial(address, { signal })
  }
}
