import type { PeerId } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { interfaceRank, ownInterfaces } from '../interfaces.ts'
import { isRelayed } from './addresses.ts'

interface Components {
  peerId: PeerId
  transportManager: { getAddrs(): Multiaddr[] }
}

/**
 * Announces every address that a node listens on. libp2p withholds public ones until AutoNAT has confirmations from four networks,
 * which a small swarm never has.
 */
export class InterfaceAddresses {
  #components: Components | undefined

  /** A service of libp2p: the only way to its listeners. */
  readonly service = (components: Components): object => {
    this.#components = components
    return {}
  }

  readonly announceFilter = (confirmed: Multiaddr[]): Multiaddr[] => {
    if (!this.#components) return confirmed
    const { peerId, transportManager } = this.#components
    const withheld = transportManager
      .getAddrs()
      .filter(address => !isRelayed(address))
      .map(address => address.encapsulate(`/p2p/${peerId}`))
      .filter(address => !confirmed.some(each => each.equals(address)))
    const interfaces = ownInterfaces()
    const rank = (address: Multiaddr): number => interfaceRank(address.getComponents()[0]?.value ?? '', interfaces)
    return [...confirmed, ...withheld].toSorted((a, b) => rank(a) - rank(b))
  }
}
