import type { GossipSub } from '@libp2p/gossipsub'
import { CODE_P2P, registry } from '@multiformats/multiaddr'
import { random } from '../../core/random.ts'
import type { PeerId } from '../transport.ts'

/** A heartbeat topic, then the author and its recipients. Only heartbeats: on other topics, an author must not choose who hears it. */
const RECIPIENTS = /^murmuration\/\S{1,256}\/status( \w{8}){1,1024}$/

const entryOf = (peer: PeerId): string => ` ${peer.slice(-8)}`

const printed = registry.getProtocol(CODE_P2P).bytesToValue!

interface Ids {
  messageIDs: Uint8Array[]
}

interface RawMessage {
  topic: string
  /** The author's id, as a multihash. */
  from?: Uint8Array
}

/** Private in gossipsub. */
interface Router {
  mesh: Map<string, Set<PeerId>>
  streamsOutbound: Map<PeerId, object>
  streamsInbound: Map<PeerId, object>
  mcache: {
    get(id: Uint8Array): RawMessage | undefined
    put(id: object, message: RawMessage, isValid: boolean): boolean
  }
  sendRpc(peer: PeerId, rpc: object): boolean
  selectPeersToPublish(topic: string, flood?: boolean): { tosend: Set<PeerId> }
  handleIdontwant(peer: PeerId, lists: Ids[]): void
  forwardMessage(id: string, message: RawMessage, source?: PeerId, excluded?: Set<PeerId>): void
  doEmitGossip(topic: string, outsideMesh: Set<PeerId>, ids: Uint8Array[]): void
  pushGossip(peer: PeerId, ihave: Ids & { topicID: string }): void
}

/**
 * An author sends each message to all its neighbours, and gossipsub has each of them relay it to six more: where all are connected,
 * only duplicates. So the author of heartbeats names its recipients, and relays skip them.
 */
export function skipDirectRecipients(pubsub: GossipSub, self: PeerId): void {
  const draws = random(self)
  const router = pubsub as unknown as Router
  const listOf = shareRecipients(router, self)
  /** As of a message's arrival: a later neighbour of its author has not got it. */
  const lists = new WeakMap<RawMessage, string>()
  const isRecipient = (peer: PeerId, message: RawMessage | undefined): boolean =>
    message !== undefined && lists.get(message)?.includes(entryOf(peer)) === true
  const keep = router.mcache.put.bind(router.mcache)
  router.mcache.put = (id, message, isValid) => {
    const list = message.from && listOf(printed(message.from))
    if (list?.startsWith(`${message.topic} `)) lists.set(message, list)
    return keep(id, message, isValid)
  }

  const forward = router.forwardMessage.bind(router)
  router.forwardMessage = (id, message, source) => {
    const mesh = [...(router.mesh.get(message.topic) ?? [])]
    forward(id, message, source, new Set(mesh.filter(peer => isRecipient(peer, message))))
  }

  const [offer, emit] = [router.pushGossip.bind(router), router.doEmitGossip.bind(router)]
  router.pushGossip = (peer, ihave) => {
    const messageIDs = ihave.messageIDs.filter(id => !isRecipient(peer, router.mcache.get(id)))
    if (messageIDs.length > 0) offer(peer, { ...ihave, messageIDs })
  }
  // A connection can be dead for long before its ends notice. So every second, one neighbour is offered what it should have already.
  router.doEmitGossip = (topicID, outsideMesh, ids) => {
    emit(topicID, outsideMesh, ids)
    const [peer] = draws.shuffle([...outsideMesh, ...(router.mesh.get(topicID) ?? [])])
    if (!peer) return
    const messageIDs = ids.filter(id => isRecipient(peer, router.mcache.get(id)))
    if (messageIDs.length > 0) offer(peer, { topicID, messageIDs })
  }
}

/**
 * Sends the list ahead of a heartbeat whenever it has changed. It travels as the message id of an IDONTWANT, which means nothing to
 * released peers, and holds for as long as its stream.
 * @returns the latest list of a neighbour, or of this peer
 */
function shareRecipients(router: Router, self: PeerId): (author: PeerId) => string | undefined {
  const byStream = new WeakMap<object, string>()
  let own: string | undefined
  const select = router.selectPeersToPublish.bind(router)
  router.selectPeersToPublish = (topic, flood) => {
    const selected = select(topic, flood)
    const reached = [...router.streamsOutbound].filter(([peer]) => selected.tosend.has(peer))
    const list = topic + entryOf(self) + reached.map(([peer]) => entryOf(peer)).join('')
    if (!RECIPIENTS.test(list)) return selected
    own = list
    const idontwant = [{ messageIDs: [new TextEncoder().encode(list)] }]
    for (const [peer, stream] of reached.filter(([, each]) => byStream.get(each) !== list)) {
      const control = { graft: [], prune: [], ihave: [], iwant: [], idontwant }
      if (router.sendRpc(peer, { subscriptions: [], messages: [], control })) byStream.set(stream, list)
    }
    return selected
  }
  const handle = router.handleIdontwant.bind(router)
  router.handleIdontwant = (peer, idontwant) => {
    const [stream, list] = [router.streamsInbound.get(peer), new TextDecoder().decode(idontwant[0]?.messageIDs[0])]
    if (stream && RECIPIENTS.test(list)) byStream.set(stream, list)
    else handle(peer, idontwant)
  }
  return author => (author === self ? own : byStream.get(router.streamsInbound.get(author) ?? {}))
}
