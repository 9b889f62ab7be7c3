import { type Message, TopicValidatorResult } from '@libp2p/gossipsub'
import type { Connection, PeerId as Libp2pPeerId, Stream } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import type { Multiaddr } from '@multiformats/multiaddr'
import { discard } from '../../core/debug-log.ts'
import { asError, MurmurError } from '../../core/errors.ts'
import { random } from '../../core/math/random.ts'
import { systemClock } from '../../core/time/clock.ts'
import { abortable } from '../../core/time/deadline.ts'
import { AdmissionGate } from '../admission.ts'
import type { ByteStream } from '../byte-stream.ts'
import { deriveTransport } from '../derived-transport.ts'
import { FramedChannel } from '../framed-channel.ts'
import { withDebugLog } from '../logged-transport.ts'
import { Offences } from '../offences.ts'
import { Problems } from '../problems.ts'
import { protocolMismatch } from '../protocol-mismatch.ts'
import { relaysOf } from '../reach.ts'
import { ownerOf, requireAtMost } from '../topics.ts'
import {
  type Channel,
  type ChannelHandler,
  type ConnectionChange,
  MAX_CARRIED_BYTES,
  type NetworkPath,
  type PeerId,
  type TopicValidator,
  type Transport,
} from '../transport.ts'
import {
  confinedTo,
  furthestFirst,
  isRelayed,
  isWebRtc,
  isWebSocket,
  parseDialAddress,
  parseOwnAddress,
  portsToBind,
  usableAddresses,
} from './addresses.ts'
import { bestConnection, dialAddress } from './connections.ts'
import { Discovery } from './discovery.ts'
import { watchForDuplicates } from './duplicates.ts'
import { openStream } from './early-stream.ts'
import { dialFailure, listenFailure } from './failures.ts'
import { gossipDirectly, renewGossip } from './gossip-renewal.ts'
import { DirectConnections } from './ice/direct-connections.ts'
import { retryIdentify } from './identify-retry.ts'
import { isSignedBy, loadIdentity, temporaryIdentity } from './identity.ts'
import { Lanes } from './lanes.ts'
import { MemberRelay } from './member-relay.ts'
import { createNode, type MurmurNode } from './node.ts'
import { OpenConnections } from './open-connections.ts'
import { openLog } from './open-log.ts'
import { relayedAddresses } from './relayed-addresses.ts'
import { strangerLimit } from './stranger-limit.ts'
import { libp2pByteStream } from './stream.ts'
import type { Libp2pTransportInit } from './transport-init.ts'

/** Streams expected to carry this many bytes get a lane: opening one takes a round trip or two more than a stream of libp2p. */
const LANE_BYTES = 1024 * 1024

/** Milliseconds between two attempts to replace a relayed connection with TCP. */
const SEEK_DIRECT_MS = 60_000

/** Milliseconds between two attempts to connect to the owner of a subscribed topic. */
const SEEK_OWNER_MS = 10_000

export type { Libp2pTransportInit }

/**
 * Creates the transport of the real mesh: TCP, noise, yamux and gossipsub, with native TLS for large transfers. It
 * listens only after `start`.
 * @throws MurmurError `USAGE` or `INVITATION_MALFORMED` for a malformed address, `STORAGE_FAILED` for the identity;
 * `start` throws `PORT_IN_USE`
 */
export async function libp2pTransport(init: Libp2pTransportInit = {}): Promise<Transport> {
  openLog()
  const neighbours = atLeast('neighbours', init.neighbours ?? 8, 0)
  const intervalMs = atLeast('discoveryMs', init.discoveryMs ?? 5000, 50)
  const wanted = (init.listen ?? ['/ip4/0.0.0.0/tcp/0', '/ip6/::/tcp/0']).map(each => parseOwnAddress(each, 'listen'))
  const listen = portsToBind(wanted)
  const announce = (init.announce ?? []).map(each => parseOwnAddress(each, 'announce'))
  // The relay of an invitation introduces the other peers, and outlives the inviting one.
  const introducers = new Set(init.bootstrap?.flatMap(each => [each, ...relaysOf(each)]))
  const bootstrap = [...introducers].map(each => parseDialAddress(each))
  const privateKey =
    init.privateKey ?? (init.identityPath ? await loadIdentity(init.identityPath) : await temporaryIdentity())
  const server = init.relay?.server ?? init.webSockets !== undefined
  const lanes = new Lanes()
  const offences = new Offences(systemClock)
  const { isMember = () => true } = init
  const isModest = strangerLimit(systemClock, isMember)
  const admission = new AdmissionGate(
    request => !offences.isBarred(request.peer) && isModest(request) && init.admission?.admits(request) !== false,
  )
  const node = await createNode({
    acceptTls: lanes.accept,
    webSockets: init.webSockets,
    hasFront: [...wanted, ...announce].some(each => isWebSocket(each) && !isRelayed(each)),
    privateKey,
    listen,
    announce,
    mdns: init.mdns ?? false,
    metrics: init.metrics,
    relayClient: init.relay?.client ?? false,
    relayServer: server === true ? {} : server || undefined,
    admission,
    isMember: init.isMember,
    onWarning: init.onWarning,
  })
  await lanes.serve(node)
  const connections = new OpenConnections(isMember)
  node.addEventListener('connection:open', ({ detail }) => connections.add(detail))
  const seed = node.peerId.toString() // peers that started together must not ask in step
  // Announced addresses replace all others.
  const relays = init.relay?.client && announce.length === 0 ? bootstrap.map(({ address }) => address) : []
  const own = { listen: listen.map(String), relays }
  const problems = new Problems()
  problems.watch(({ message }) => init.onWarning?.(message))
  const transport = new Libp2pTransport({ node, lanes, connections, offences, problems }, own, inner => {
    const components = {
      node,
      transport: admission.guard(withDebugLog(inner, systemClock)),
      random: random(seed),
      problems,
    }
    const punches = init.relay?.holePunching ?? true
    return {
      startChecks: signal => watchForDuplicates(components, signal),
      discovery: new Discovery(components, { bootstrap, neighbours, intervalMs, isMember: init.isMember }),
      relay: new MemberRelay({ ...components, admission, isMember }, init.relay?.client ?? false),
      direct: punches ? new DirectConnections(components, { isMember, bindAddress: confinedTo(listen) }) : undefined,
    }
  })
  const signatures = { sign: async (data: Uint8Array) => await privateKey.sign(data), verify: isSignedBy }
  return deriveTransport(admission.guard(withDebugLog(transport, systemClock)), { signatures })
}

function atLeast(option: string, value: number, least: number): number {
  if (Number.isInteger(value) && value >= least) return value
  throw new MurmurError({
    code: 'USAGE',
    message: `Expected \`${option}\` to be an integer >= ${least}, got ${value}`,
    details: { option, value },
  })
}

interface Libp2pComponents {
  node: MurmurNode
  lanes: Lanes
  connections: OpenConnections
  offences: Offences
  problems: Problems
}

interface Services {
  discovery: Discovery
  relay: MemberRelay
  direct?: DirectConnections
  startChecks(signal: AbortSignal): Promise<void>
}

/** Implements the transport port on a libp2p node, and starts and stops the services around that node. */
class Libp2pTransport implements Transport {
  readonly id: PeerId
  readonly watchProblems: Problems['watch']
  readonly #startChecks: Services['startChecks']
  readonly #node: MurmurNode
  readonly #lanes: Lanes
  readonly #connections: OpenConnections
  readonly #offences: Offences
  readonly #listen: readonly string[]
  readonly #relays: readonly Multiaddr[]
  readonly #discovery: Discovery
  readonly #direct: DirectConnections | undefined
  readonly #relay: MemberRelay
  /** When the peers of relayed connections were last sought without a relay. */
  readonly #relayed = new WeakMap<Connection, number>()
  readonly #stopping = new AbortController()
  #stopped: Promise<void> | undefined

  constructor(
    { node, lanes, connections, offences, problems }: Libp2pComponents,
    { listen, relays }: { listen: readonly string[]; relays: readonly Multiaddr[] },
    makeServices: (transport: Transport) => Services,
  ) {
    this.id = node.peerId.toString()
    this.#node = node
    this.#lanes = lanes
    this.#connections = connections
    this.#offences = offences
    this.#listen = listen
    this.#relays = relays
    const { discovery, relay, direct, startChecks } = makeServices(this)
    this.watchProblems = problems.watch
    this.#startChecks = startChecks
    this.#discovery = discovery
    this.#relay = relay
    this.#direct = direct
  }

  addresses(): string[] {
    return furthestFirst(this.#node.getMultiaddrs()).map(String)
  }

  relayedAddresses(signal: AbortSignal): Promise<string[]> {
    return relayedAddresses(this.#node, this.#relays, this.#until(signal))
  }

  async start(): Promise<void> {
    try {
      await this.#node.start()
    } catch (error) {
      await this.#node.stop()
      throw listenFailure(this.#listen, error)
    }
    for (const topic of this.#node.services.pubsub.topicValidators.keys()) this.#node.services.pubsub.subscribe(topic)
    renewGossip(this.#node, this.#stopping.signal)
    gossipDirectly(this.#node, this.#stopping.signal)
    retryIdentify(this.#node, this.#relays.length > 0, this.#stopping.signal)
    await this.#startChecks(this.#stopping.signal)
    await this.#relay.start(this.#stopping.signal)
    await this.#direct?.start(this.#stopping.signal)
    await this.#discovery.start(this.#stopping.signal)
    this.#seekOwnersRepeatedly().catch(discard("connecting to topics' owners")) // only stopping ends it
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new MurmurError({ code: 'CANCELLED', message: 'The transport was stopped' }))
    this.#stopped ??= this.#stop()
    await this.#stopped
  }

  async #stop(): Promise<void> {
    await this.#discovery.stopped()
    await this.#node.stop()
    this.#direct?.close()
  }

  async dial(address: string, signal: AbortSignal): Promise<PeerId> {
    const invitation = parseDialAddress(address)
    try {
      const connection = await dialAddress(this.#node, invitation.address, this.#until(signal))
      return connection.remotePeer.toString()
    } catch (error) {
      this.#throwIfOver(signal)
      throw dialFailure(address, error)
    }
  }

  async learn(peer: PeerId, addresses: readonly string[]): Promise<void> {
    const id = parsePeerId(peer)
    const usable = usableAddresses(peer, addresses)
    if (peer === this.id || usable.length === 0) return
    await this.#node.peerStore.patch(id, { multiaddrs: usable })
  }

  connected(): PeerId[] {
    return this.#node.getPeers().map(String)
  }

  pathTo(peer: PeerId): NetworkPath | undefined {
    const connection = bestConnection(this.#node.getConnections().filter(each => each.remotePeer.toString() === peer))
    return connection && (connection.direct ? 'direct' : 'relayed')
  }

  async open(peer: PeerId, protocol: string, signal: AbortSignal, expectedBytes = 0): Promise<Channel> {
    let connection = await this.#connect(peer, signal)
    if (expectedBytes > 0 && !connection.direct) {
      await this.#direct?.beforeTransfer(connection, expectedBytes, signal)
      connection = await this.#connect(peer, signal)
    }
    if (expectedBytes > 0) this.#connections.use(connection)
    try {
      const until = this.#until(signal)
      const lane = expectedBytes >= LANE_BYTES && (await this.#lanes.open(connection, protocol, until))
      const stream = lane || (await openStream(connection, protocol, until))
      return new FramedChannel(peer, connection.remoteAddr.toString(), stream)
    } catch (error) {
      this.#throwIfOver(signal)
      if (error instanceof Error && error.name === 'UnsupportedProtocolError') {
        throw protocolMismatch(peer, protocol, await this.#spokenBy(connection, signal))
      }
      throw dialFailure(`peer ${peer}`, error)
    }
  }

  async handle(protocol: string, handler: ChannelHandler): Promise<void> {
    const answer = (bytes: ByteStream, connection: Connection) => this.#answer(handler, bytes, connection)
    const onStream = (stream: Stream, connection: Connection) =>
      answer(libp2pByteStream(connection.remotePeer.toString(), stream), connection)
    await this.#node.handle(protocol, onStream, { runOnLimitedConnection: true })
    this.#lanes.handle(protocol, answer)
  }

  async publish(topic: string, data: Uint8Array): Promise<void> {
    requireAtMost(MAX_CARRIED_BYTES, topic, data)
    this.#stopping.signal.throwIfAborted()
    await this.#node.services.pubsub.publish(topic, data)
  }

  async subscribe(topic: string, validate: TopicValidator): Promise<void> {
    const { pubsub } = this.#node.services
    pubsub.topicValidators.set(topic, (relayedBy, message) => {
      const result = verdict(message, validate)
      if (result === TopicValidatorResult.Reject) this.#accuse(relayedBy)
      return result
    })
    if (this.#node.status !== 'started') return // `start` does the rest
    pubsub.subscribe(topic)
    if (isPeerId(ownerOf(topic))) this.#seekOwner(topic)
    else this.#discovery.seek()
  }

  /**
   * Connects to a topic's owner. Without that connection, this peer gets a copy of each message from several other
   * subscribers, or none.
   */
  #seekOwner(topic: string): void {
    const owner = ownerOf(topic)
    if (owner === this.id || !isPeerId(owner) || this.pathTo(owner)) return
    this.#connect(owner, this.#stopping.signal).catch(discard("connecting to a topic's owner"))
  }

  async #seekOwnersRepeatedly(): Promise<never> {
    for (;;) {
      for (const topic of this.#node.services.pubsub.getTopics()) this.#seekOwner(topic)
      await systemClock.sleep(SEEK_OWNER_MS, this.#stopping.signal)
    }
  }

  async unsubscribe(topic: string): Promise<void> {
    const { pubsub } = this.#node.services
    pubsub.topicValidators.delete(topic)
    if (this.#node.status === 'started') pubsub.unsubscribe(topic)
  }

  /**
   * Counts an offence against a peer that passed on a message which every honest peer refuses, and hangs up once it is
   * barred.
   */
  #accuse(peer: Libp2pPeerId): void {
    if (this.#offences.report(peer.toString())) this.#node.hangUp(peer).catch(() => {}) // its streams are refused anyway
  }

  watch(listener: (change: ConnectionChange) => void): () => void {
    const onConnect = (event: CustomEvent<Libp2pPeerId>) => listener({ peer: event.detail.toString(), connected: true })
    const onLoss = (event: CustomEvent<Libp2pPeerId>) => listener({ peer: event.detail.toString(), connected: false })
    this.#node.addEventListener('peer:connect', onConnect)
    this.#node.addEventListener('peer:disconnect', onLoss)
    return () => {
      this.#node.removeEventListener('peer:connect', onConnect)
      this.#node.removeEventListener('peer:disconnect', onLoss)
    }
  }

  async #connect(peer: PeerId, signal: AbortSignal): Promise<Connection> {
    try {
      const id = parsePeerId(peer)
      // libp2p would dial anew where a relay limits the connection.
      const connected = bestConnection(this.#node.getConnections(id))
      if (connected && (!connected.direct || isWebRtc(connected.remoteAddr))) this.#seekDirect(connected)
      return connected ?? (await abortable(this.#relay.dial(id, this.#stopping.signal), signal))
    } catch (error) {
      this.#throwIfOver(signal)
      if (error instanceof MurmurError && error.code !== 'TIMED_OUT') throw error
      throw dialFailure(`peer ${peer}`, error)
    }
  }

  /** Tries now and then to reach the peer of a relayed or ICE connection by TCP: it may be in the same network, or a path may be back. */
  #seekDirect(relayed: Connection): void {
    if (systemClock.now() - (this.#relayed.get(relayed) ?? -Infinity) < SEEK_DIRECT_MS) return
    this.#relayed.set(relayed, systemClock.now())
    const seek = async () => {
      const { addresses } = await this.#node.peerStore.get(relayed.remotePeer)
      const known = addresses.map(({ multiaddr }) => multiaddr.toString())
      const direct = usableAddresses(relayed.remotePeer.toString(), known).filter(address => !isRelayed(address))
      if (direct.length > 0) await this.#node.dial(direct, { signal: this.#stopping.signal, force: relayed.direct })
      else this.#relayed.delete(relayed) // after a relayed invitation, its other addresses are yet to come
    }
    seek().catch(discard('replacing a relayed connection')) // the relay stays
  }

  async #answer(handler: ChannelHandler, bytes: ByteStream, connection: Connection): Promise<void> {
    try {
      const channel = new FramedChannel(connection.remotePeer.toString(), connection.remoteAddr.toString(), bytes)
      await handler(channel, this.#until(bytes.broken))
      await bytes.release()
    } catch (error) {
      bytes.abort(asError(error))
    }
  }

  /** Asks the peer anew for its protocols, because right after the first contact they may not have arrived yet. */
  async #spokenBy(connection: Connection, signal: AbortSignal): Promise<readonly string[]> {
    try {
      const { protocols } = await this.#node.services.identify.identify(connection, { signal: this.#until(signal) })
      return protocols
    } catch {
      return [] // it only makes the error message poorer
    }
  }

  #until(signal: AbortSignal): AbortSignal {
    return AbortSignal.any([signal, this.#stopping.signal])
  }

  #throwIfOver(signal: AbortSignal): void {
    signal.throwIfAborted()
    this.#stopping.signal.throwIfAborted()
  }
}

function verdict(message: Message, validate: TopicValidator): TopicValidatorResult {
  if (message.type !== 'signed' || message.data.byteLength > MAX_CARRIED_BYTES) return TopicValidatorResult.Reject
  const results = {
    accept: TopicValidatorResult.Accept,
    ignore: TopicValidatorResult.Ignore,
    reject: TopicValidatorResult.Reject,
  }
  return results[validate(message.from.toString(), message.data)]
}

function isPeerId(text: string): boolean {
  try {
    return peerIdFromString(text).toString() === text
  } catch {
    return false // any other text
  }
}

function parsePeerId(text: PeerId): Libp2pPeerId {
  try {
    return peerIdFromString(text)
  } catch (cause) {
    throw new MurmurError({
      code: 'PEER_UNREACHABLE',
      message: `Expected a peer id such as 12D3Koo..., got ${JSON.stringify(text.slice(0, 100))}`,
      cause,
    })
  }
}
