import type { PeerId } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { hostOf } from '../host.ts'
import { interfaceRank, ownInterfaces } from '../interfaces.ts'
import { endpointOf, isPlainTcp, isRelayed } from './addresses.ts'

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

  /** Registers as a service of libp2p, which is the only way to reach its listeners. */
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
    return fewPerPrefix([...confirmed, ...withheld]).toSorted((a, b) => rank(a) - rank(b))
  }
}

/**
 * Selects the first and last address of each host and port. Privacy extensions give a host up to eight IPv6 addresses
 * in one /64, which would crowd out all others. The stable one is listed first or last, depending on the system.
 */
function fewPerPrefix(addresses: readonly Multiaddr[]): Multiaddr[] {
  const groups = Map.groupBy(addresses, address => {
    if (!isPlainTcp(address)) return address
    const { host, port } = endpointOf(address)
    return `${hostOf(host)} ${port}`
  })
  return [...groups.values()].flatMap(same => same.filter((_, i) => i === 0 || i === same.length - 1))
}
