import type { Connection } from '@libp2p/interface'
import type { PeerId } from '../transport.ts'
import { originOf } from './addresses.ts'
import { Places } from './places.ts'

/** The largest number of inbound connections whose other side has not proven yet who it is. */
export const MAX_PENDING = 256

/** The largest number of connections that others may have open to this peer. */
export const MAX_INBOUND = 512

/** How much a connection is worth to this peer. */
const WORTH = { stranger: 0, member: 1, partner: 2 }

/** Limits the number of inbound connections. When they are too many, one to the least useful kind of peer is closed. */
export class OpenConnections {
  readonly #places = new Places({ total: MAX_INBOUND })
  readonly #partners = new WeakSet<Connection>()
  readonly #isMember: (peer: PeerId) => boolean

  constructor(isMember: (peer: PeerId) => boolean) {
    this.#isMember = isMember
  }

  readonly add = (connection: Connection): void => {
    if (connection.direction === 'outbound') return
    const close = () => connection.abort(new Error('Another peer needs the place'))
    const leave = this.#places.add(originOf(connection.remoteAddr), close, () => this.#worth(connection))
    connection.addEventListener('close', leave)
  }

  /** Marks a connection as one that this peer has work for, so that it is closed last. */
  use(connection: Connection): void {
    this.#partners.add(connection)
  }

  #worth(connection: Connection): number {
    if (!this.#isMember(connection.remotePeer.toString())) return WORTH.stranger
    return this.#partners.has(connection) ? WORTH.partner : WORTH.member
  }
}
