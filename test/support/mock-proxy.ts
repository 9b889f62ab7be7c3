import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect, type Server, type Socket } from 'node:net'
import { type Duplex, pipeline } from 'node:stream'
import { createServer as createTlsServer } from 'node:tls'
import type { ExecutionContext } from 'ava'
import { selfSigned } from '../../src/web/server/certificate.ts'

/** Serves on loopback until the test ends. @returns the port */
export async function served(t: ExecutionContext, server: Server): Promise<number> {
  const sockets: Socket[] = []
  server.on('connection', socket => sockets.push(socket.on('error', () => {})))
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

export function forward(socket: Duplex, port: number): void {
  pipeline(socket, connect(port, '127.0.0.1'), socket, () => {})
}

/** An HTTP proxy that resolves every name to loopback. */
export async function mockProxy(t: ExecutionContext, status = 200): Promise<{ port: number; tunnels: string[] }> {
  const tunnels: string[] = []
  const server = createServer().on('connect', ({ url = '' }, socket) => {
    tunnels.push(url)
    socket.write(`HTTP/1.1 ${status} Status\r\n\r\n`)
    if (status === 200) forward(socket, Number(url.split(':').at(-1)))
  })
  return { port: await served(t, server), tunnels }
}

/** Ends TLS in front of a port, and keeps all that comes from there. */
export async function tlsFront(
  t: ExecutionContext,
  host: string,
  inner: number,
): Promise<{ port: number; cert: string; read: Buffer[] }> {
  const certificate = selfSigned({ hosts: [host], from: Date.now() - 1e6, until: Date.now() + 1e8 })
  const read: Buffer[] = []
  const server = createTlsServer(certificate, socket => {
    const behind = connect(inner, '127.0.0.1').on('data', (chunk: Buffer) => read.push(chunk))
    pipeline(socket, behind, socket, () => {})
  })
  return { port: await served(t, server), cert: certificate.cert, read }
}
