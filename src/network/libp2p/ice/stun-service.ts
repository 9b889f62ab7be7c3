import type { Socket } from 'node:dgram'
import type { Libp2pEvents, Startable, TypedEventTarget } from '@libp2p/interface'
import { messageOf } from '../../../core/errors.ts'
import { type Endpoint, endpointOf, isPlainTcp } from '../addresses.ts'
import { serveStun } from './stun.ts'

interface Components {
  events: TypedEventTarget<Libp2pEvents>
}

/**
 * Answers STUN beside each TCP address of a relay. One socket per address, because a wildcard socket may respond from another
 * address than it was asked at, which NATs drop.
 */
export function stunService(warn?: (message: string) => void): (components: Components) => Startable {
  const sockets: Promise<Socket | undefined>[] = []
  const serve = (endpoint: Endpoint): Promise<Socket | undefined> =>
    serveStun(endpoint).catch((error: unknown) => {
      warn?.(`cannot answer STUN, so peers behind NAT may stay relayed: ${messageOf(error)}`)
      return undefined
    })
  return ({ events }) => ({
    start() {
      events.addEventListener('transport:listening', ({ detail: listener }) => {
        sockets.push(...listener.getAddrs().filter(isPlainTcp).map(endpointOf).map(serve))
      })
    },
    async stop() {
      for (const socket of await Promise.all(sockets.splice(0))) socket?.close()
    },
  })
}
