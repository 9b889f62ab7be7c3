import type { PeerId } from '@libp2p/interface'
import { CODE_P2P, type Multiaddr } from '@multiformats/multiaddr'
import { hostOf } from '../host.ts'
import { interfaceRank, isHostOnly, ownInterfaces } from '../interfaces.ts'
import { reachOf } from '../reach.ts'
import { endpointOf, isPlainTcp, isRelayed } from './addresses.ts'

interface Components {
  peerId: PeerId
  transportManager: { getAddrs(): Multiaddr[] }
}

/**
 * Announces the addresses that a node listens on, first the one that most machines reach. libp2p withholds public ones until AutoNAT has confirmations from four networks,
 * which a small swarm never has.
 */
export class InterfaceAddresses {
  readonly #chosen: ReadonlySet<string>
  readonly #route: string | undefined
  #components: Components | undefined

  /** @param route the address of the default route */
  constructor(listen: readonly Multiaddr[], route: string | undefined) {
    this.#chosen = new Set(listen.map(ipOf))
    this.#route = route
  }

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
    const all = fewPerPrefix([...confirmed, ...withheld])
    const isOwnNetwork = (address: Multiaddr): boolean => !isRelayed(address) && reachOf(String(address)) !== 'machine'
    const leadsNowhere = (address: Multiaddr): boolean =>
      isOwnNetwork(address) && !this.#chosen.has(ipOf(address)) && isHostOnly(ipOf(address), interfaces, this.#route)
    const hasBetter = all.some(address => isOwnNetwork(address) && !leadsNowhere(address))
    const rank = (address: Multiaddr): number => interfaceRank(ipOf(address), interfaces, this.#route)
    return all.filter(address => !(hasBetter && leadsNowhere(address))).toSorted((a, b) => rank(a) - rank(b))
  }

  /**
   * Whether an address names another peer, but leads to this node's own port. Machines have private addresses in
   * common, such as Docker's, and peers use the same port.
   */
  readonly leadsBack = (address: Multiaddr): boolean => {
    const named = address.getComponents().find(({ code }) => code === CODE_P2P)?.value
    if (!this.#components || named === undefined || named === String(this.#components.peerId)) return false
    if (!isPlainTcp(address)) return false
    const socket = address.decapsulateCode(CODE_P2P)
    return this.#components.transportManager.getAddrs().some(own => own.equals(socket))
  }
}

const ipOf = (address: Multiaddr): string => address.getComponents()[0]?.value ?? ''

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
