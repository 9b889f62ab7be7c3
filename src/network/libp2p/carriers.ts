import { circuitRelayServer } from '@libp2p/circuit-relay-v2'
import type { Libp2pEvents, TypedEventTarget } from '@libp2p/interface'
import { mdns } from '@libp2p/mdns'
import { noise } from '@libp2p/noise'
import type { Multiaddr } from '@multiformats/multiaddr'
import type { Libp2pOptions } from 'libp2p'
import type { Registry } from 'prom-client'
import { defaultRouteAddress } from '../default-route.ts'
import { standInForHiddenInterfaces } from '../interfaces.ts'
import { confinedTo } from './addresses.ts'
import { frontServer } from './front-server.ts'
import { stunService } from './ice/stun-service.ts'
import { InterfaceAddresses } from './interface-addresses.ts'
import { MAX_PENDING } from './open-connections.ts'
import { Places } from './places.ts'
import { type AcceptSocket, sharedTcp } from './shared-tcp.ts'
import { holdReservations } from './wall-clock.ts'
import { webSocketDialer } from './web-socket-dialer.ts'
import { WebSocketGate } from './web-socket-gate.ts'

export interface RelayLimits {
  /**
   * Peers behind NAT that may be reachable through this node at the same time.
   * @default 128
   */
  reservations?: number
  /**
   * Bytes a relayed connection may carry before it is cut.
   * @default 4 GiB: a few hundred exchanges of a small model
   */
  bytes?: number
  /**
   * Milliseconds a relayed connection may last.
   * @default 86,400,000 (a day)
   */
  durationMs?: number
}

export interface CarriersInit {
  listen: readonly Multiaddr[]
  mdns: boolean
  /** Where libp2p's metrics go. */
  metrics?: Registry
  /** The limits within which this node relays for others; undefined if it does not. */
  relayServer: RelayLimits | undefined
  /** Takes connections to the listen addresses that begin with a TLS handshake. @default refuses them */
  acceptTls?: AcceptSocket
  webSockets?: WebSocketGate
  /**
   * Whether the node listens on or announces a WebSocket address. A relay accepts WebSockets on its TCP ports in any
   * case.
   */
  hasFront?: boolean
  onWarning?(message: string): void
}

/** The options of libp2p that differ between Node and browsers. */
export interface Carriers extends Pick<Libp2pOptions, 'peerDiscovery' | 'metrics'> {
  transports: NonNullable<Libp2pOptions['transports']>
  connectionEncrypters: NonNullable<Libp2pOptions['connectionEncrypters']>
  services: NonNullable<Libp2pOptions['services']>
  announceFilter?: InterfaceAddresses['announceFilter']
  leadsBack?: InterfaceAddresses['leadsBack']
}

/** Incoming relay streams of one connection: each is a peer that reaches another through this node. */
const MAX_HOP_STREAMS = 256

/**
 * Builds the transports, encryption, discovery and services that a node has under Node. Browsers have a module of their
 * own for this.
 */
export async function carriers(init: CarriersInit): Promise<Carriers> {
  // These places limit unfinished handshakes. One host may take half of them, for a swarm that starts on one machine.
  // An honest handshake is over long before it is the oldest, so silent connections shut nobody out.
  const pending = new Places({ total: MAX_PENDING, ofHost: MAX_PENDING / 2 })
  const listensOnAll = init.listen.length > 0 && confinedTo(init.listen) === undefined
  const route = listensOnAll ? await defaultRouteAddress() : undefined
  standInForHiddenInterfaces(route)
  const { service, announceFilter, leadsBack } = new InterfaceAddresses(init.listen, route)
  const { acceptTls: tls = socket => socket.destroy(), hasFront = false } = init
  const front = hasFront || init.relayServer ? new WebSocketGate([]) : undefined
  return {
    announceFilter,
    leadsBack,
    transports: [sharedTcp({ tls, http: front && frontServer(front, hasFront) }, pending), webSocketDialer],
    connectionEncrypters: [noise()],
    peerDiscovery: init.mdns ? [mdns({ serviceTag: '_murmuration._udp.local' })] : [],
    ...(init.metrics && { metrics: await nodeMetrics(init.metrics) }),
    services: {
      interfaceAddresses: service,
      ...(init.webSockets && { webSockets: init.webSockets.serve(pending) }),
      ...(front && { front: front.serve(pending) }),
      // No AutoNAT: to test a public address, it takes the open connection to that peer and then closes it.
      ...(init.relayServer && { relay: relayFor(init.relayServer), stun: stunService(init.onWarning) }),
    },
  }
}

function relayFor({ reservations = 128, bytes = 4 * 2 ** 30, durationMs = 24 * 3600 * 1000 }: RelayLimits) {
  const create = circuitRelayServer({
    maxInboundHopStreams: MAX_HOP_STREAMS,
    reservations: {
      maxReservations: reservations,
      defaultDataLimit: BigInt(bytes),
      defaultDurationLimit: durationMs,
    },
  })
  return (components: Parameters<typeof create>[0] & { events: TypedEventTarget<Libp2pEvents> }) => {
    const relay = create(components)
    holdReservations(relay)
    // libp2p holds a reservation also when its peer has left, so short visits would take all of them.
    components.events.addEventListener('peer:disconnect', ({ detail: peer }) => {
      relay.reservations.delete(peer)
    })
    return relay
  }
}

/** Loads libp2p's metrics on demand, without the default ones about this process, which do not concern the mesh. */
async function nodeMetrics(registry: Registry) {
  const { prometheusMetrics } = await import('@libp2p/prometheus-metrics')
  return prometheusMetrics({ registry, collectDefaultMetrics: false, preserveExistingMetrics: true })
}
