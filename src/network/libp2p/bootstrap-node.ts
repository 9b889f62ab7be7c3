import type { PrivateKey } from '@libp2p/interface'
import type { AdmissionGate } from '../admission.ts'
import { defaultListen } from '../interfaces.ts'
import type { Transport } from '../transport.ts'
import type { RelayLimits } from './carriers.ts'
import { libp2pTransport } from './transport.ts'
import type { WebSocketGate } from './web-socket-gate.ts'

export interface BootstrapNodeInit {
  /**
   * The file of the node's key, which is made if missing. With it, the node's address stays the same from start to
   * start.
   */
  identityPath?: string
  privateKey?: PrivateKey
  /** @default ['/ip4/0.0.0.0/tcp/4001', '/ip6/::/tcp/4001'] */
  listen?: readonly string[]
  /** Addresses to announce instead of those listened on, behind a port forwarding. @default [] */
  announce?: readonly string[]
  /** The gate through which browsers connect. @default accepts none */
  webSockets?: WebSocketGate
  /** Decides which peers may connect. @default admits all */
  admission?: AdmissionGate
  /** Limits of relaying for peers behind NAT. */
  relay?: RelayLimits
  /** Called with each failure that does not stop the node, such as a STUN port that is in use. */
  onWarning?(message: string): void
}

/** An always-on node that introduces the peers of any run to each other and relays and answers STUN for those behind NAT. */
export type BootstrapNode = Pick<Transport, 'id' | 'addresses' | 'connected' | 'watch' | 'start' | 'stop'>

/**
 * Creates a bootstrap node, which is not started yet. It subscribes to no topic, trains nothing and looks for no peers:
 * they find each other through it and then connect directly.
 * @throws MurmurError as `libp2pTransport` does
 */
export async function createBootstrapNode(init: BootstrapNodeInit = {}): Promise<BootstrapNode> {
  const { relay, listen = defaultListen(4001), ...identity } = init
  return await libp2pTransport({
    ...identity,
    listen,
    neighbours: 0,
    relay: { server: relay ?? true, holePunching: false },
  })
}
