import type { GossipSub } from '@libp2p/gossipsub'
import { CODE_P2P, registry } from '@multiformats/multiaddr'
import { random } from '../../core/math/random.ts'
import { remember } from '../../core/math/remember.ts'
import { ownerOf } from '../topics.ts'
import type { PeerId } from '../transport.ts'

/** The form of a list of recipients: a topic, then the ends of the ids of the author and its recipients. */
const RECIPIENTS = /^(\S{1,512})(?: \w{8}){1,1024}$/

const HEARTBEATS = /^murmuration\/\S{1,256}\/status$/

/** The largest number of lists remembered for one author, each for a topic. */
const MOST_LISTS = 8

/**
 * Whether an author may name its recipients on a topic. On other topics, such as disputes, all must hear the same, so
 * an author must not choose who hears it.
 */
const mayName = (author: PeerId, topic: string): boolean => HEARTBEATS.test(topic) || ownerOf(topic) === author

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

/** The members of gossipsub's router that are used here. They are private in gossipsub. */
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
  handleIHave(peer: PeerId, offers: { topicID?: string }[]): Ids[]
  forwardMessage(id: string, message: RawMessage, source?: PeerId, excluded?: Set<PeerId>): void
  doEmitGossip(topic: string, outsideMesh: Set<PeerId>, ids: Uint8Array[]): void
  pushGossip(peer: PeerId, ihave: Ids & { topicID: string }): void
}

/**
 * Lets the author of heartbeats, or the owner of a topic, name its recipients, and makes relays skip them. An author
 * sends each message to all its neighbours, and gossipsub has each of them relay it to six more, which yields only
 * duplicates where all are connected.
 */
export function skipDirectRecipients(pubsub: GossipSub, self: PeerId): void {
  const draws = random(self)
  const router = pubsub as unknown as Router
  const listOf = shareRecipients(router, self)
  /** The recipients of each message when it arrived. A later neighbour of its author has not got it. */
  const lists = new WeakMap<RawMessage, string>()
  const isRecipient = (peer: PeerId, message: RawMessage | undefined): boolean =>
    message !== undefined && lists.get(message)?.includes(entryOf(peer)) === true
  const putInCache = router.mcache.put.bind(router.mcache)
  router.mcache.put = (id, message, isValid) => {
    const list = message.from && listOf(printed(message.from), message.topic)
    if (list) lists.set(message, list)
    return putInCache(id, message, isValid)
  }

  /**
   * Whether a message is offered instead of sent. A peer that the topic's owner does not reach cannot tell who else
   * lacks the message.
   */
  const isOnlyOffered = (message: RawMessage | undefined): boolean =>
    message?.from !== undefined && !lists.has(message) && ownerOf(message.topic) === printed(message.from)
  // A recipient behind a slow link would accept such an offer, though its own copy is on the way.
  const isServed = (topic = ''): boolean => listOf(ownerOf(topic), topic)?.includes(entryOf(self)) === true
  const consider = router.handleIHave.bind(router)
  router.handleIHave = (peer, offers) =>
    consider(
      peer,
      offers.filter(({ topicID }) => !isServed(topicID)),
    )

  const forward = router.forwardMessage.bind(router)
  router.forwardMessage = (id, message, source) => {
    const mesh = [...(router.mesh.get(message.topic) ?? [])]
    forward(
      id,
      message,
      source,
      new Set(isOnlyOffered(message) ? mesh : mesh.filter(peer => isRecipient(peer, message))),
    )
  }

  const [offer, emit] = [router.pushGossip.bind(router), router.doEmitGossip.bind(router)]
  router.pushGossip = (peer, ihave) => {
    const messageIDs = ihave.messageIDs.filter(id => !isRecipient(peer, router.mcache.get(id)))
    if (messageIDs.length > 0) offer(peer, { ...ihave, messageIDs })
  }
  // A connection can be dead for long before its ends notice. So every second, one neighbour is offered what it should have already.
  router.doEmitGossip = (topicID, outsideMesh, ids) => {
    emit(topicID, outsideMesh, ids)
    emit(
      topicID,
      new Set(router.mesh.get(topicID)),
      ids.filter(id => isOnlyOffered(router.mcache.get(id))),
    )
    if (!HEARTBEATS.test(topicID)) return
    const [peer] = draws.shuffle([...outsideMesh, ...(router.mesh.get(topicID) ?? [])])
    if (!peer) return
    const messageIDs = ids.filter(id => isRecipient(peer, router.mcache.get(id)))
    if (messageIDs.length > 0) offer(peer, { topicID, messageIDs })
  }
}

/**
 * Sends this peer's list of recipients ahead of a message whenever it has changed. It travels as the message id of an
 * IDONTWANT, and holds for as long as its stream.
 * @returns the latest list of a neighbour, or of this peer, for a topic
 */
function shareRecipients(router: Router, self: PeerId): (author: PeerId, topic: string) => string | undefined {
  /** The latest list for each topic, stored for each stream and for this peer's router. */
  const lists = new WeakMap<object, Map<string, string>>()
  const store = (holder: object, topic: string, list: string): void => {
    if (!lists.has(holder)) lists.set(holder, new Map())
    remember(lists.get(holder)!, topic, list, MOST_LISTS)
  }
  const select = router.selectPeersToPublish.bind(router)
  router.selectPeersToPublish = (topic, flood) => {
    const selected = select(topic, flood)
    if (!mayName(self, topic)) return selected
    const reached = [...router.streamsOutbound].filter(([peer]) => selected.tosend.has(peer))
    const list = topic + entryOf(self) + reached.map(([peer]) => entryOf(peer)).join('')
    if (!RECIPIENTS.test(list)) return selected
    store(router, topic, list)
    const idontwant = [{ messageIDs: [new TextEncoder().encode(list)] }]
    for (const [peer, stream] of reached.filter(([, each]) => lists.get(each)?.get(topic) !== list)) {
      const control = { graft: [], prune: [], ihave: [], iwant: [], idontwant }
      if (router.sendRpc(peer, { subscriptions: [], messages: [], control })) store(stream, topic, list)
    }
    return selected
  }
  const handle = router.handleIdontwant.bind(router)
  router.handleIdontwant = (peer, idontwant) => {
    const [stream, list] = [router.streamsInbound.get(peer), new TextDecoder().decode(idontwant[0]?.messageIDs[0])]
    const topic = RECIPIENTS.exec(list)?.[1]
    if (stream && topic && mayName(peer, topic)) store(stream, topic, list)
    else handle(peer, idontwant)
  }
  return (author, topic) => lists.get(author === self ? router : (router.streamsInbound.get(author) ?? {}))?.get(topic)
}
