import type { PrivateKey } from '@libp2p/interface'
import type { Registry } from 'prom-client'
import type { AdmissionGate } from '../admission.ts'
import type { PeerId } from '../transport.ts'
import type { RelayLimits } from './carriers.ts'
import type { WebSocketGate } from './web-socket-gate.ts'

export interface Libp2pTransportInit {
  /**
   * The file of this peer's Ed25519 key, which is made if missing. Without it and without `privateKey`, the peer gets a
   * new key each time.
   */
  identityPath?: string
  privateKey?: PrivateKey
  /**
   * Addresses to listen on; none for a peer that only dials.
   * @default ['/ip4/0.0.0.0/tcp/0', '/ip6/::/tcp/0']: any free port
   */
  listen?: readonly string[]
  /** Addresses to announce instead of those listened on, for a peer behind a port forwarding. @default [] */
  announce?: readonly string[]
  /** Addresses of peers that introduce others, tried until each answers and again when it is lost. @default [] */
  bootstrap?: readonly string[]
  /** Whether to find peers of the local network by multicast. @default false */
  mdns?: boolean
  relay?: {
    /** Whether to be reachable through a relay among the known peers, and to relay between members. @default false */
    client?: boolean
    /** Whether to replace relayed connections with direct ones by ICE, where the routers permit it. @default true */
    holePunching?: boolean
    /**
     * Whether to relay for others, within limits, and to answer STUN. @default only with `webSockets`, so that peers
     * without them and pages reach each other
     */
    server?: boolean | RelayLimits
  }
  /** Where libp2p's own metrics go: connections, streams, bytes by protocol. @default nowhere */
  metrics?: Registry
  /**
   * The number of neighbours to look for, each a subscriber of one of this peer's topics. None is sought before the
   * first subscription. Must be >= 0. @default 8
   */
  neighbours?: number
  /** Milliseconds between questions for more neighbours, give or take a third. Must be >= 50. @default 5000 */
  discoveryMs?: number
  /** The gate through which browsers connect. @default accepts none */
  webSockets?: WebSocketGate
  /** Decides which peers may connect, open streams and publish to this one. @default admits all */
  admission?: AdmissionGate
  /**
   * Whether a peer is a member of the run. Others get no published messages, are introduced to nobody, and do not count
   * as neighbours. @default all are members
   */
  isMember?(peer: PeerId): boolean
  /** Called with each failure that does not stop the transport, such as a STUN port that is in use. */
  onWarning?(message: string): void
}
