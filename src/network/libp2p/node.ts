import { circuitRelayTransport } from '@libp2p/circuit-relay-v2'
import type { GossipSub } from '@libp2p/gossipsub'
import { type Identify, identify, identifyPush } from '@libp2p/identify'
import type {
  Libp2p,
  MultiaddrConnection,
  PeerId,
  PrivateKey,
  ServiceMap,
  TopologyFilter,
  Upgrader,
} from '@libp2p/interface'
import { type Ping, ping } from '@libp2p/ping'
import type { Multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import type { AdmissionGate } from '../admission.ts'
import { byDialOrder, isWebRtc } from './addresses.ts'
import { type CarriersInit, carriers } from './carriers.ts'
import { MAX_FRAME_BYTES } from './gossip-queue.ts'
import { adaptedGossipsub } from './gossipsub.ts'
import { pacedYamux } from './muxer.ts'
import { MAX_INBOUND, MAX_PENDING } from './open-connections.ts'
import { ignoreOtherClocks, PING_TIMEOUT } from './wall-clock.ts'

export interface NodeInit extends CarriersInit {
  privateKey: PrivateKey
  announce: readonly Multiaddr[]
  /** Decides about inbound connections once the peer has proven its id. @default admits all */
  admission?: AdmissionGate
  /** Whether the node is to be reachable through a relay. */
  relayClient: boolean
  /** Whether the peer may get published messages. @default all */
  isMember?(peer: string): boolean
}

interface Services extends ServiceMap {
  identify: Identify
  ping: Ping
  pubsub: GossipSub
  /** What libp2p gives to services only. */
  internals: { upgrader: Upgrader }
}

export type MurmurNode = Libp2p<Services>

/** Score of a peer that is no member: it gets no messages, but what it subscribes to is remembered for when it is one. */
const STRANGER = -60

/**
 * Milliseconds for which an address is remembered. libp2p counts from the first time it hears of one, however often it does so later, and forgets
 * it after an hour: peers that lose their connection then could not find each other again. Any other limit would end when the date is
 * corrected. `PastPeers` bounds the memory.
 */
const ADDRESS_MS = Infinity

/**
 * The deadline of identify. It is as long as the monitor lets a connection stall, whereas libp2p's default is five
 * seconds.
 */
export const IDENTIFY_MS = 30_000

/** Topics of up to 256 characters to which one peer may subscribe: those of the run, and one or two for each neighbour. */
const MAX_TOPICS = 64

/** What a peer may make this one read and remember. The library's defaults let a stranger fill memory. */
const GOSSIP_LIMITS = {
  maxInboundDataLength: MAX_FRAME_BYTES,
  /** Each topic counts its length and 1024 besides. */
  maxTopicBytesPerPeer: MAX_TOPICS * (256 + 1024),
  /** Milliseconds for which messages are remembered, to read each once. They travel for a second or two. */
  seenTTL: 30_000,
}

/**
 * A filter that lets libp2p try a relay each time. By default it asks for a reservation only once for each connection,
 * also if that fails.
 */
const EVERY_TIME: TopologyFilter = { has: () => false, add: () => {}, remove: () => {} }

/** Creates the libp2p node on which every peer of the mesh runs. It is not started yet. */
export async function createNode(init: NodeInit): Promise<MurmurNode> {
  const listen = init.listen.map(String)
  if (init.relayClient) listen.push('/p2p-circuit')
  const pages = init.webSockets?.addresses.map(String) ?? []
  const announce = init.announce.map(String)
  const { transports, services, announceFilter, leadsBack, ...platform } = await carriers(init)
  const isRefused = (peer: PeerId, { remoteAddr }: MultiaddrConnection): boolean =>
    init.admission?.admits({ kind: 'connection', peer: peer.toString(), address: remoteAddr.toString() }) === false
  const node = await createLibp2p({
    ...platform,
    start: false,
    connectionGater: {
      // Without a rule, libp2p refuses private addresses and those without TLS in browsers.
      denyDialMultiaddr: address => leadsBack?.(address) ?? false,
      denyInboundEncryptedConnection: isRefused,
      // With ICE, the peer ids decide which side counts as the dialler.
      denyOutboundEncryptedConnection: (peer, connection) =>
        isWebRtc(connection.remoteAddr) && isRefused(peer, connection),
    },
    privateKey: init.privateKey,
    peerStore: { maxAddressAge: ADDRESS_MS },
    // What is appended counts only where nothing is announced.
    addresses: {
      listen,
      ...(announce.length > 0 ? { announce: [...announce, ...pages] } : { appendAnnounce: pages, announceFilter }),
    },
    transports: [...transports, circuitRelayTransport({ discoveryFilter: EVERY_TIME })],
    streamMuxers: [pacedYamux],
    // The defaults (5 new connections a second and host, 10 pending) refuse a swarm that starts on one machine. Pending ones are
    // limited by `pending`, where a silent one makes room for a new one; these are for those through relays besides. Open ones are limited by
    // `OpenConnections` long before there are so many.
    connectionManager: {
      inboundConnectionThreshold: 1000,
      maxIncomingPendingConnections: 2 * MAX_PENDING,
      maxConnections: 4 * MAX_INBOUND,
      addressSorter: (a, b) =>
        Math.sign(byDialOrder(a.multiaddr, b.multiaddr) || Number(b.isCertified) - Number(a.isCertified)) as -1 | 0 | 1,
    },
    connectionMonitor: { pingTimeout: PING_TIMEOUT },
    services: {
      identify: identify({ runOnLimitedConnection: true, timeout: IDENTIFY_MS }),
      // A relay gives a peer its address after the two have met: the relay has to hear of it, or it can introduce that peer to nobody.
      identifyPush: identifyPush({ runOnLimitedConnection: true, timeout: IDENTIFY_MS }),
      // Behind a large transfer the monitor's pings overlap, and one more than is allowed ends the connection.
      ping: ping({ maxInboundStreams: 8, maxOutboundStreams: 8 }),
      pubsub: adaptedGossipsub({
        ...GOSSIP_LIMITS,
        allowPublishToZeroTopicPeers: true,
        runOnLimitedConnection: true,
        // For a heartbeat, a packet to each of six peers costs more than the duplicates that it comes in time to prevent.
        idontwantMinDataSize: 16 * 1024,
        scoreParams: {
          // Many peers behind one address are a laboratory or a household, not an attack.
          IPColocationFactorWeight: 0,
          // A peer that has restarted no longer knows when it may graft again, and gets two penalties for each topic. Three would
          // already make this peer ignore its heartbeats and subscriptions.
          behaviourPenaltyThreshold: 2 * MAX_TOPICS,
          appSpecificWeight: 1,
          appSpecificScore: peer => (init.isMember?.(peer) === false ? STRANGER : 0),
        },
        scoreThresholds: { gossipThreshold: -10, publishThreshold: -50, graylistThreshold: -80 },
        // A peer that grafts before it has shown its credential is pruned, and must not wait for a minute.
        pruneBackoff: 5000,
      }),
      internals: ({ upgrader }: Services['internals']) => ({ upgrader }),
      ...services,
    },
  })
  ignoreOtherClocks(node.peerStore)
  return node
}
