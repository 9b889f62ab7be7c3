import { once } from 'node:events'
import type { Socket } from 'node:net'
import { type ComponentLogger, type Transport, transportSymbol } from '@libp2p/interface'
import { WebSocket } from 'ws'
import { asError, messageOf } from '../../core/errors.ts'
import { ConnectError } from '../../core/outbound/connect-error.ts'
import { authorityOf } from '../../core/outbound/proxy-rule.ts'
import { endpointOf, isSecureWebSocket } from './addresses.ts'
import { dialSocket, hasProxy } from './dial-socket.ts'
import { MAX_MESSAGE_BYTES, WebSocketConnection } from './web-socket-connection.ts'

const DIALABLE = /^\/(ip[46]|dns[46]?)\/[\w.:-]+\/tcp\/\d+\/(ws|wss|tls\/ws)(\/p2p\/\w+)?$/

/**
 * Dials WebSockets. libp2p's own transport takes neither a proxy nor certificates. Noise runs inside as on TCP, so whoever ends the TLS
 * reads nothing.
 */
export function webSocketDialer({ logger }: { logger: ComponentLogger }): Transport {
  const log = logger.forComponent('murmuration:web-sockets')
  return {
    [transportSymbol]: true,
    [Symbol.toStringTag]: 'murmuration/web-sockets',
    dialFilter: addresses => addresses.filter(address => DIALABLE.test(String(address))),
    listenFilter: () => [],
    createListener() {
      throw new Error('WebSockets arrive on the TCP port')
    },
    async dial(remoteAddr, options) {
      const url = new URL(`${isSecureWebSocket(remoteAddr) ? 'wss' : 'ws'}://${authorityOf(endpointOf(remoteAddr))}`)
      const socket = await dialSocket(remoteAddr, options.signal)
      const webSocket = await upgrade(socket, url, hasProxy(remoteAddr), options.signal)
      const connection = new WebSocketConnection(webSocket, socket, { remoteAddr, log, direction: 'outbound' })
      try {
        return await options.upgrader.upgradeOutbound(connection, options)
      } catch (error) {
        connection.abort(asError(error))
        throw error
      }
    },
  }
}

async function upgrade(socket: Socket, url: URL, isProxied: boolean, signal: AbortSignal): Promise<WebSocket> {
  const webSocket = new WebSocket(url, {
    createConnection: () => socket,
    headers: { 'user-agent': 'murmur-mesh' },
    perMessageDeflate: false,
    maxPayload: MAX_MESSAGE_BYTES,
  })
  let status: number | undefined
  webSocket.on('error', () => {}) // `terminate` below reports one more
  webSocket.on('unexpected-response', (_, response) => {
    status = response.statusCode
    webSocket.terminate()
  })
  try {
    await once(webSocket, 'open', { signal })
    return webSocket
  } catch (error) {
    webSocket.terminate()
    if (status !== undefined && [502, 503, 504].includes(status)) {
      const remedy = 'ask its operator whether the node runs, and on the port to which the web server forwards'
      throw new ConnectError('peer', `the node behind ${url.host} is unavailable (HTTP ${status})`, remedy)
    }
    // A proxy that inspects TLS grants every tunnel, and shows its block page inside.
    if (status === 403 && isProxied) {
      const message = `the proxy, or else the web server, forbids ${url.host} (HTTP 403)`
      throw new ConnectError('proxy', message, "ask the proxy's administrator to allow this host and its WebSockets")
    }
    const reason = status ? `HTTP ${status}` : signal.aborted ? 'no answer in time' : messageOf(error)
    const remedy =
      'the web server there, and any proxy that inspects TLS, must allow WebSockets and pass on the Upgrade header'
    throw new ConnectError('upgrade', `the WebSocket upgrade at ${url.host} failed (${reason})`, remedy)
  }
}
