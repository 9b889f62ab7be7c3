import { Socket } from 'node:net'
import type { CreateListenerOptions, MultiaddrConnection, Transport } from '@libp2p/interface'
import { tcp } from '@libp2p/tcp'
import type { Multiaddr } from '@multiformats/multiaddr'
import { pEvent } from 'p-event'
import { dialSocket, hasProxy } from './dial-socket.ts'
import type { Places } from './places.ts'

/** The first byte of a TLS handshake; libp2p's own begins with the length of a protocol's name, 19. */
const TLS_HANDSHAKE = 0x16

/** The first bytes of GET, HEAD and OPTIONS. */
const HTTP_REQUEST = Buffer.from('GHO')

/** How long a new connection may send nothing. */
const SILENT_MS = 10_000

/**
 * The most bytes that are held back to be written together. This is below a socket's high-water mark, so it never
 * causes back-pressure.
 */
const COALESCED_BYTES = 12 * 1024

type Tcp = ReturnType<typeof tcp>

/**
 * Takes over a TCP connection that speaks another protocol than libp2p's.
 * @param opened a function to call when the other side has proven who it is
 */
export type AcceptSocket = (socket: Socket, opened: () => void) => void

interface OtherProtocols {
  tls: AcceptSocket
  http?: AcceptSocket | undefined
}

/** The private method with which libp2p's TCP transport dials. There is no other way to supply a socket. */
interface Connector {
  _connect(address: Multiaddr, options: { signal: AbortSignal }): Promise<Socket>
}

/**
 * libp2p's TCP, whose port serves TLS and HTTP too, and which dials through the proxy of the environment.
 * @param pending the places for connections whose other side has not proven yet who it is
 */
export function sharedTcp(others: OtherProtocols, pending: Places): Tcp {
  return components => {
    const transport = tcp()(components)
    const createListener: Transport['createListener'] = transport.createListener.bind(transport)
    transport.createListener = options =>
      createListener({ ...options, upgrader: sorting(options.upgrader, others, pending) })
    const connector = transport as unknown as Connector
    const connect = connector._connect.bind(connector)
    connector._connect = async (address, options) =>
      coalescing(
        hasProxy(address) ? resettable(await dialSocket(address, options.signal)) : await connect(address, options),
      )
    return transport
  }
}

/**
 * Makes a socket combine the small writes of one tick. libp2p writes the length and the content of each frame
 * separately, and each would be a packet with its headers and its ACK.
 */
function coalescing(socket: Socket): Socket {
  const write = socket.write.bind(socket) as (...call: unknown[]) => boolean
  socket.write = (chunk: Uint8Array | string, ...rest: unknown[]) => {
    if (socket.writableLength + chunk.length > COALESCED_BYTES) socket.uncork()
    else if (socket.writableCorked === 0) {
      socket.cork()
      process.nextTick(() => socket.uncork())
    }
    return write(chunk, ...rest)
  }
  return socket
}

/**
 * Makes a reset of a TLS socket close it instead. libp2p aborts with a TCP reset, which throws on the TLS connection to
 * an https:// proxy.
 */
function resettable(socket: Socket): Socket {
  if ('encrypted' in socket) socket.resetAndDestroy = () => socket.destroy()
  return socket
}

function sorting(
  upgrader: CreateListenerOptions['upgrader'],
  others: OtherProtocols,
  pending: Places,
): typeof upgrader {
  const upgradeInbound: typeof upgrader.upgradeInbound = async (connection: MultiaddrConnection, options) => {
    const { socket } = connection as { socket?: unknown } // private in libp2p; without it, TLS fails in libp2p's handshake
    if (!(socket instanceof Socket)) return await upgrader.upgradeInbound(connection, options)
    const opened = pending.add(socket.remoteAddress ?? '', () => socket.destroy())
    try {
      const accept = await otherProtocol(socket, others)
      if (accept) return await handOver(socket, accept, opened)
      coalescing(socket)
      await upgrader.upgradeInbound(connection, options)
    } finally {
      opened()
    }
  }
  return Object.create(upgrader, { upgradeInbound: { value: upgradeInbound } })
}

/**
 * Finds the handler for a socket that speaks TLS or HTTP; undefined if it is for libp2p. For a handler, the first bytes
 * are put back and libp2p stops reading.
 */
async function otherProtocol(socket: Socket, { tls, http }: OtherProtocols): Promise<AcceptSocket | undefined> {
  const first = pEvent(socket, 'data', { rejectionEvents: ['close', 'error'], timeout: SILENT_MS })
  let accept: AcceptSocket | undefined
  socket.once('data', (chunk: Buffer) => {
    if (chunk[0] === TLS_HANDSHAKE) accept = tls
    else if (HTTP_REQUEST.includes(chunk[0]!)) accept = http
    if (accept) socket.removeAllListeners('data').pause().unshift(chunk)
  })
  await first
  return accept
}

/**
 * Hands a socket to another protocol's handler, and rejects once it has closed. Returning earlier would make libp2p's
 * listener close the connection.
 */
async function handOver(socket: Socket, accept: AcceptSocket, opened: () => void): Promise<never> {
  socket.setTimeout(0)
  const closed = pEvent(socket, 'close', { rejectionEvents: [] })
  accept(socket, opened)
  await closed
  throw new Error('The connection is closed')
}
