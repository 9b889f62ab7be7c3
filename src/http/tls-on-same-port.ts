import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { createSecureContext, type SecureContext, TLSSocket } from 'node:tls'

/** A private key and its certificate, both in PEM. */
export interface Certificate {
  key: string
  cert: string
}

/** The first byte of a TLS connection (RFC 8446, section 5.1: a handshake record). A request begins with a letter. */
const HANDSHAKE = 22

/** Milliseconds to the first byte, and for the handshake. */
const PATIENCE_MS = 10_000

/** Makes an HTTP server speak HTTPS on its port too. Call it before others listen to the server's connections. */
export function acceptTls(server: Server, certificate: Certificate): void {
  const context = createSecureContext({ ...certificate, minVersion: 'TLSv1.2' })
  const [serve] = server.listeners('connection') as ((socket: Socket) => void)[]
  server.removeAllListeners('connection')
  server.on('connection', socket => void route(socket, context, ready => serve!.call(server, ready)))
}

function route(socket: Socket, context: SecureContext, serve: (socket: Socket) => void): void {
  const give = () => socket.destroy()
  socket.on('error', give)
  socket.setTimeout(PATIENCE_MS, give)
  const ready = (each: Socket) => {
    socket.setTimeout(0)
    socket.off('timeout', give)
    serve(each)
  }
  socket.once('readable', () => {
    const first = socket.read(1) as Buffer | null
    if (first === null) return give()
    socket.unshift(first)
    if (first[0] !== HANDSHAKE) return ready(socket)
    const secure = new TLSSocket(socket, { isServer: true, secureContext: context })
    secure.on('error', give)
    secure.once('secure', () => ready(secure))
  })
}
