import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import type { ComponentLogger, Startable, Upgrader } from '@libp2p/interface'
import { ipPortToMultiaddr } from '@libp2p/utils'
import type { Multiaddr } from '@multiformats/multiaddr'
import { type WebSocket, WebSocketServer } from 'ws'
import { unmapped } from '../host.ts'
import { parseOwnAddress } from './addresses.ts'
import type { Places } from './places.ts'
import { MAX_MESSAGE_BYTES, WebSocketConnection } from './web-socket-connection.ts'

export interface GateComponents {
  upgrader: Upgrader
  logger: ComponentLogger
}

/**
 * Takes over WebSocket connections of an HTTP server, so that a page and its peer need one port. They pass the same admission and the
 * same limits as TCP connections. An HTTP server closes only after its WebSockets: stop the peer first.
 */
export class WebSocketGate {
  readonly addresses: readonly Multiaddr[]
  readonly #server = new WebSocketServer({
    noServer: true,
    path: '/',
    clientTracking: false,
    maxPayload: MAX_MESSAGE_BYTES,
  })
  #accept: ((webSocket: WebSocket, socket: IncomingMessage['socket'], client?: string) => void) | undefined

  /**
   * @param addresses where browsers reach the HTTP server: /ip4/192.0.2.1/tcp/8789/tls/ws
   * @throws MurmurError `USAGE`
   */
  constructor(addresses: readonly string[]) {
    this.addresses = addresses.map(each => parseOwnAddress(each, 'webSockets'))
  }

  /**
   * Handles the `upgrade` event of the HTTP server.
   * @param client the client's IP address, if a front has forwarded the request
   */
  readonly upgrade = (request: IncomingMessage, socket: Duplex, head: Buffer, client?: string): void => {
    const accept = this.#accept
    if (accept)
      this.#server.handleUpgrade(request, socket, head, webSocket => accept(webSocket, request.socket, client))
    else socket.on('error', () => {}).destroy() // the peer is not running, so its errors do not matter
  }

  /**
   * Creates the libp2p service that accepts WebSockets from the node's start to its stop.
   * @param pending the places for connections whose other side has not proven yet who it is
   */
  serve(pending: Places): (components: GateComponents) => Startable {
    return ({ upgrader, logger }) => {
      const log = logger.forComponent('murmuration:web-sockets')
      let stopping = new AbortController()
      return {
        start: () => {
          stopping = new AbortController()
          this.#accept = (webSocket, socket, client) => {
            const { remoteAddress, remotePort } = socket
            if (remoteAddress === undefined || remotePort === undefined) return webSocket.terminate() // gone already
            const host = client ?? unmapped(remoteAddress)
            const remoteAddr = ipPortToMultiaddr(host, remotePort).encapsulate('/ws')
            const connection = new WebSocketConnection(webSocket, socket, { remoteAddr, log, direction: 'inbound' })
            const leave = pending.add(host, () => webSocket.terminate())
            upgrader
              .upgradeInbound(connection, { signal: stopping.signal })
              .catch(error => connection.abort(error))
              .finally(leave)
          }
        },
        stop: () => {
          this.#accept = undefined
          stopping.abort()
        },
      }
    }
  }
}
