import { BlockList, isIP } from 'node:net'
import { MurmurError } from '../core/errors.ts'
import { PEER_ID } from '../core/mesh/peer-name.ts'
import type { AdmissionRequest, AdmissionRule } from './admission.ts'
import type { PeerId } from './transport.ts'

/** The largest number of peers that are remembered by id because they came from a listed address. */
const MAX_KNOWN = 4096

/** A list for allowing or denying peers by id, by IP address, or by network, such as `192.0.2.0/24`. */
export class PeerList {
  readonly #peers = new Set<PeerId>()
  readonly #addresses = new BlockList()
  /**
   * The peers that have come from a listed address. They are remembered because a published message names only its
   * author.
   */
  readonly #known = new Set<PeerId>()

  /** @throws MurmurError `USAGE` */
  constructor(entries: readonly string[]) {
    for (const entry of entries) {
      if (PEER_ID.test(entry)) this.#peers.add(entry)
      else this.#addAddress(entry)
    }
  }

  /** Whether the list has addresses, which cannot be checked for the author of a relayed message. */
  get hasAddresses(): boolean {
    return this.#addresses.rules.length > 0
  }

  has(request: AdmissionRequest): boolean {
    const { peer } = request
    if (this.#peers.has(peer) || this.#known.has(peer)) return true
    const [, family, host = ''] = 'address' in request ? request.address.split('/') : []
    const isListed = isIP(host) > 0 && this.#addresses.check(host, family === 'ip6' ? 'ipv6' : 'ipv4')
    if (isListed && this.#known.size < MAX_KNOWN) this.#known.add(peer)
    return isListed
  }

  #addAddress(entry: string): void {
    const [host = '', prefix] = entry.split('/')
    const family = isIP(host) === 6 ? 'ipv6' : 'ipv4'
    try {
      if (prefix === undefined) this.#addresses.addAddress(host, family)
      else this.#addresses.addSubnet(host, /^\d+$/.test(prefix) ? Number(prefix) : Number.NaN, family)
    } catch (cause) {
      const message = `Expected a peer id, an IP address or a network such as 192.0.2.0/24, got ${JSON.stringify(entry.slice(0, 100))}`
      throw new MurmurError({ code: 'USAGE', message, cause })
    }
  }
}

/** Admits all that are not denied; if some are allowed, only those. */
export function listRule({ allow, deny }: { allow?: PeerList; deny?: PeerList }): AdmissionRule {
  const isAllowed = (request: AdmissionRequest) =>
    !allow || allow.has(request) || (request.kind === 'message' && allow.hasAddresses)
  return request => !deny?.has(request) && isAllowed(request)
}
