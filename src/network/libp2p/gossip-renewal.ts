import type { Connection, IdentifyResult, PeerId, Stream } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { discard } from '../../core/debug-log.ts'
import { systemClock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { bestConnection } from './connections.ts'
import { IDENTIFY_MS, type MurmurNode } from './node.ts'

/**
 * The wait before gossip is renewed, by which the other side has noticed the loss too. Otherwise its gossipsub would
 * take the new stream for the lost one.
 */
const NOTICED_MS = 1_000

/**
 * Restarts gossip with a peer whose gossip stream was lost, by identifying the peer again. gossipsub talks to a peer on
 * their first connection, and stays silent when that one ends before another, as when a direct connection dies beside a
 * relayed one.
 */
export function renewGossip(node: MurmurNode, signal: AbortSignal): void {
  const renew = async (peer: PeerId) => {
    const openOne = () => bestConnection(node.getConnections(peer))
    if (!openOne()) return
    await systemClock.sleep(NOTICED_MS, signal)
    const other = openOne()
    if (other) await identifyAgain(node, other, signal)
  }
  const onClose = ({ detail }: CustomEvent<Connection>) =>
    void renew(detail.remotePeer).catch(discard('renewing gossip')) // it has ended too
  node.addEventListener('connection:close', onClose, { signal })
  // gossipsub goes on writing to a stream that was reset as it opened, or whose reader has dropped this peer and its
  // subscriptions.
  const sweep = async (): Promise<never> => {
    for (;;) {
      await systemClock.sleep(NOTICED_MS, signal)
      for (const [peer, { rawStream }] of outboundStreams(node)) {
        if (rawStream.status === 'open' && rawStream.remoteWriteStatus !== 'closed') continue
        retire(node, peer)
        renew(peerIdFromString(peer)).catch(discard('renewing gossip'))
      }
    }
  }
  sweep().catch(discard('renewing gossip')) // only the signal ends it
}

/**
 * Moves gossip from a relayed connection to a direct one. gossipsub hears of the same event later, finds no stream to the peer, and opens
 * one on the identified connection. A reset would instead make the peer forget this one's subscriptions.
 */
export function gossipDirectly(node: MurmurNode, signal: AbortSignal): void {
  const onIdentify = ({ detail: { peerId, connection } }: CustomEvent<IdentifyResult>): void => {
    const gossip = outboundStreams(node).get(peerId.toString())?.rawStream
    const carrier = gossip && node.getConnections(peerId).find(({ streams }) => streams.includes(gossip))
    if (connection.direct && carrier?.direct === false) retire(node, peerId.toString())
  }
  node.addEventListener('peer:identify', onIdentify, { signal })
}

export async function identifyAgain(node: MurmurNode, connection: Connection, signal: AbortSignal): Promise<void> {
  await withDeadline(systemClock, IDENTIFY_MS, 'Identifying a peer', signal, until =>
    node.services.identify.identify(connection, { signal: until }),
  )
}

/** Whether gossip can flow to the peer and from it. */
export function hasGossipStreams(node: MurmurNode, peer: PeerId): boolean {
  return outboundStreams(node).has(peer.toString()) && hasInboundStream(node, peer)
}

function hasInboundStream(node: MurmurNode, peer: PeerId): boolean {
  const { streamsInbound } = node.services.pubsub as unknown as { streamsInbound: Map<string, { rawStream: Stream }> }
  const stream = streamsInbound.get(peer.toString())?.rawStream
  return stream?.status === 'open' && stream.remoteWriteStatus !== 'closed'
}

type OutboundStreams = Map<string, { rawStream: Stream; close(): Promise<void> }>

/** Returns gossipsub's outbound streams. Its class has this field, but its interface does not. */
function outboundStreams(node: MurmurNode): OutboundStreams {
  return (node.services.pubsub as unknown as { streamsOutbound: OutboundStreams }).streamsOutbound
}

function retire(node: MurmurNode, peer: string): void {
  void outboundStreams(node).get(peer)?.close()
  outboundStreams(node).delete(peer)
}
