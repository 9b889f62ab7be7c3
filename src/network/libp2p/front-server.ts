import { createServer, type IncomingMessage } from 'node:http'
import { isIP } from 'node:net'
import { unmapped } from '../host.ts'
import { reachOf } from '../reach.ts'
import type { AcceptSocket } from './shared-tcp.ts'
import type { WebSocketGate } from './web-socket-gate.ts'

/** How long a connection may take to send its request. */
const REQUEST_MS = 10_000

/**
 * Serves HTTP on a node's TCP port, for a front: nginx, Caddy or an ingress, which ends TLS and forwards WebSockets.
 * @param isAnnounced whether the operator has said that there is a front, which may then be on another host of the
 * private network
 */
export function frontServer(gate: WebSocketGate, isAnnounced: boolean): AcceptSocket {
  return (socket, opened) => {
    const late = setTimeout(() => socket.destroy(), REQUEST_MS).unref()
    // Load balancers check for a 200 here.
    const server = createServer((_, response) => {
      response.writeHead(200, { 'content-type': 'text/plain', connection: 'close' })
      response.end('This is a Murmuration node. Peers connect to it by WebSocket.\n')
    })
    server.on('upgrade', (request, _, head) => {
      // Otherwise any web page could reach a node on its visitor's machine or network.
      if (request.headers.origin) return void socket.end('HTTP/1.1 403 Forbidden\r\n\r\n')
      clearTimeout(late)
      opened() // the gate gives it a place under its client's address
      gate.upgrade(request, socket, head, forwardedClient(request, isAnnounced))
    })
    server.emit('connection', socket)
    socket.resume()
  }
}

/** The address that a front has appended to X-Forwarded-For. Earlier entries are the client's own claims. */
export function forwardedClient(
  { socket, headers }: Pick<IncomingMessage, 'headers'> & { socket: { remoteAddress?: string } },
  isAnnounced: boolean,
): string | undefined {
  const from = unmapped(socket.remoteAddress ?? '')
  const reach = reachOf(`/ip${isIP(from)}/${from}/`)
  if (reach === 'internet' || (reach === 'network' && !isAnnounced)) return undefined
  const last = String(headers['x-forwarded-for']).split(',').at(-1)!.trim()
  const client = unmapped(last.replace(/^([\d.]+):\d+$/, '$1'))
  return /^([\d.]+|[\da-f:]+)$/i.test(client) && isIP(client) ? client : undefined
}
