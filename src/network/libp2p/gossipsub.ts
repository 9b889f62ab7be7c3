import { type GossipSub, type GossipSubComponents, type GossipsubOpts, gossipsub } from '@libp2p/gossipsub'
import type { Connection, PeerId } from '@libp2p/interface'
import { MAX_CARRIED_BYTES } from '../transport.ts'
import { queueOutboundGossip } from './gossip-queue.ts'
import { skipDirectRecipients } from './gossip-recipients.ts'
import { expireAfterClockStep } from './wall-clock.ts'

/** gossipsub with this project's changes, which wrap its private methods. */
export function adaptedGossipsub(init: Partial<GossipsubOpts>): (components: GossipSubComponents) => GossipSub {
  return components => {
    const pubsub = gossipsub(init)(components)
    dropUnwanted(pubsub)
    expireAfterClockStep(pubsub)
    queueOutboundGossip(pubsub)
    openStreamsIndependently(pubsub)
    skipDirectRecipients(pubsub, components.peerId.toString())
    return pubsub
  }
}

/** The members of gossipsub that receive messages. They are private in gossipsub. */
interface Receiver {
  subscriptions: Set<string>
  handleReceivedMessage(from: PeerId, message: { topic: string; data?: Uint8Array }): Promise<void>
  sendSubscriptions(to: string, topics: string[], subscribe: boolean): void
}

/**
 * Drops messages that are too long, or on topics which this peer does not hear: gossipsub would cache and relay them.
 */
function dropUnwanted(pubsub: GossipSub): void {
  const router = pubsub as unknown as Receiver
  const handle = router.handleReceivedMessage.bind(router)
  router.handleReceivedMessage = async (from, message) => {
    // The sender may have missed that this peer left the topic, since a new stream lists only the remaining ones.
    if (!router.subscriptions.has(message.topic)) router.sendSubscriptions(from.toString(), [message.topic], false)
    else if ((message.data?.length ?? 0) <= MAX_CARRIED_BYTES) await handle(from, message)
  }
}

/** The private method with which gossipsub opens a stream. Its promise never rejects. */
interface Opener {
  createOutboundStream(peer: PeerId, connection: Connection): Promise<void>
}

/**
 * Makes gossipsub open its streams to different peers in parallel. By itself it opens them one after the other, so a
 * stalled peer would hold up all others for ten seconds.
 */
function openStreamsIndependently(pubsub: GossipSub): void {
  const router = pubsub as unknown as Opener
  const create = router.createOutboundStream.bind(router)
  /** For each peer whose stream is being opened, the connection to try next. */
  const next = new Map<string, Connection | undefined>()
  const open = async (peer: PeerId): Promise<void> => {
    const id = peer.toString()
    for (let connection = next.get(id); connection; connection = next.get(id)) {
      next.set(id, undefined)
      await create(peer, connection)
    }
    next.delete(id)
  }
  router.createOutboundStream = async (peer, connection) => {
    const isOpening = next.has(peer.toString())
    next.set(peer.toString(), connection)
    if (!isOpening) void open(peer)
  }
}
