import type { Connection, IdentifyResult, PeerId } from '@libp2p/interface'
import { systemClock } from '../../core/clock.ts'
import { bestConnection } from './best-connection.ts'
import type { MurmurNode } from './node.ts'

/** By then the other side has noticed too: gossipsub would take its new stream for the lost one. */
const NOTICED_MS = 1_000

/**
 * gossipsub talks to a peer on their first connection, and stays silent when that one ends before another, as when a direct connection
 * dies beside a relayed one. It begins anew when the peer is identified again.
 */
export function renewGossip(node: MurmurNode, signal: AbortSignal): void {
  const renew = async (peer: PeerId) => {
    const openOne = () => bestConnection(node.getConnections(peer))
    if (!openOne()) return
    await systemClock.sleep(NOTICED_MS, signal)
    const other = openOne()
    if (other) await node.services.identify.identify(other, { signal })
  }
  const onClose = ({ detail }: CustomEvent<Connection>) => void renew(detail.remotePeer).catch(() => {}) // it has ended too
  node.addEventListener('connection:close', onClose, { signal })
}

/** gossipsub's class has this field, but its interface does not. */
interface GossipStreams {
  streamsOutbound: Map<string, { close(): Promise<void> }>
}

/**
 * Moves gossip from a relayed connection to a direct one. gossipsub hears of the same event later, finds no stream to the peer, and opens
 * one on the identified connection. A reset would instead make the peer forget this one's subscriptions.
 */
export function gossipDirectly(node: MurmurNode, signal: AbortSignal): void {
  const { streamsOutbound } = node.services.pubsub as unknown as GossipStreams
  const relaysGossip = ({ direct, streams }: Connection): boolean =>
    !direct &&
    streams.some(
      each => each.direction === 'outbound' && each.writeStatus === 'writable' && each.protocol.startsWith('/meshsub/'),
    )
  const onIdentify = ({ detail: { peerId, connection } }: CustomEvent<IdentifyResult>): void => {
    if (!connection.direct || !node.getConnections(peerId).some(relaysGossip)) return
    void streamsOutbound.get(peerId.toString())?.close()
    streamsOutbound.delete(peerId.toString())
  }
  node.addEventListener('peer:identify', onIdentify, { signal })
}
