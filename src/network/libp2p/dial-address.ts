import type { Connection } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import type { MurmurNode } from './node.ts'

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
