import { randomBytes, randomUUID } from 'node:crypto'
import type { Socket } from 'node:net'
import { connect, createSecureContext, createServer, type SecureContextOptions, type TLSSocket } from 'node:tls'
import { getNetConfig } from '@libp2p/utils'
import type { Multiaddr } from '@multiformats/multiaddr'
import { pEvent } from 'p-event'
import * as z from 'zod'
import { dialSocket, hasProxy } from './dial-socket.ts'

/** Milliseconds for a handshake. */
export const HANDSHAKE_MS = 5_000

/**
 * The TLS settings of lanes. Both sides know a key beforehand, so that no certificates are needed; the handshake mixes
 * fresh keys into it (RFC 8446, 2.2). There is no other way to prove who one is: neither side has a certificate or
 * trusts any.
 */
export const LANE_TLS: SecureContextOptions = {
  minVersion: 'TLSv1.3',
  ciphers: 'TLS_AES_128_GCM_SHA256',
  ecdhCurve: 'X25519', // as libp2p's Noise. By default a handshake makes keys for several groups, and takes three times as long
  ca: [],
}

/** All dials share one context, because making it takes a millisecond. */
const secureContext = createSecureContext(LANE_TLS)

/** Milliseconds of silence before TCP probes a connection, so that routers do not forget an idle one. */
const KEEP_ALIVE_MS = 20_000

/** A pre-shared key, with which its holder opens TLS connections to the peer that issued it. */
export const ticketSchema = z.object({
  identity: z.uuid(),
  /** The key, which is 32 random bytes. */
  key: z.base64().length(44),
})

export type Ticket = z.infer<typeof ticketSchema>

/** Called with each connection that a ticket opened, and the protocol named in its handshake. */
type OnConnection = (tls: TLSSocket, protocol: string) => void

/** Accepts TLS connections of peers that have a ticket. */
export class TlsListener {
  readonly #issued = new Map<string, { key: Buffer; onConnection: OnConnection }>()
  readonly #identities = new WeakMap<TLSSocket, string>()
  /**
   * The callbacks for unfinished handshakes, by remote address and port. Node does not name the TCP socket when a
   * handshake is over.
   */
  readonly #handshakes = new Map<string, () => void>()
  readonly #server: ReturnType<typeof createServer>

  /** @param supports whether connections for a protocol are wanted; the others fail in the handshake */
  constructor(supports: (protocol: string) => boolean) {
    this.#server = createServer({
      ...LANE_TLS,
      handshakeTimeout: HANDSHAKE_MS,
      pskCallback: (tls, identity) => {
        this.#identities.set(tls, identity)
        return this.#issued.get(identity)?.key ?? null
      },
      ALPNCallback: ({ protocols }) => protocols.find(name => supports(name)),
    })
    this.#server.on('secureConnection', tls => this.#onSecure(tls))
    this.#server.on('tlsClientError', (_, tls) => tls.destroy())
  }

  issue(onConnection: OnConnection): Ticket {
    const [identity, key] = [randomUUID(), randomBytes(32)]
    this.#issued.set(identity, { key, onConnection })
    return { identity, key: key.toString('base64') }
  }

  revoke({ identity }: Ticket): void {
    this.#issued.delete(identity)
  }

  /**
   * Takes over a TCP connection that begins with a TLS handshake.
   * @param opened called when the other side has proven that it has a ticket
   */
  accept(socket: Socket, opened: () => void): void {
    const end = farEnd(socket)
    this.#handshakes.set(end, opened)
    socket.once('close', () => {
      if (this.#handshakes.get(end) === opened) this.#handshakes.delete(end)
    })
    this.#server.emit('connection', socket)
  }

  #onSecure(tls: TLSSocket): void {
    this.#handshakes.get(farEnd(tls))?.()
    const issued = this.#issued.get(this.#identities.get(tls) ?? '')
    if (issued && typeof tls.alpnProtocol === 'string') issued.onConnection(tls, tls.alpnProtocol)
    else tls.destroy() // revoked meanwhile, or without a protocol
  }
}

function farEnd({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}

/** Opens a lane: a TLS connection to the peer that issued the ticket. */
export async function dialTls(
  address: Multiaddr,
  { identity, key }: Ticket,
  protocol: string,
  signal: AbortSignal,
): Promise<TLSSocket> {
  const { host, port } = getNetConfig(address)
  const tunnel = hasProxy(address) ? await dialSocket(address, signal) : undefined
  const tls = connect({
    socket: tunnel?.setKeepAlive(true, KEEP_ALIVE_MS),
    secureContext,
    ...{ host, port: port!, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS },
    ALPNProtocols: [protocol],
    pskCallback: () => ({ identity, psk: Buffer.from(key, 'base64') }),
  })
  try {
    await pEvent(tls, 'secureConnect', { rejectionEvents: ['error', 'close'], signal })
    return tls
  } catch (error) {
    // The first error is thrown below. Another one while the socket closes would end the process if nobody listened.
    tls.on('error', () => {}).destroy()
    throw error
  }
}

/** Whether a dial failed only because the other side does not support the protocol. */
export function isUnsupported(error: unknown): boolean {
  return /NO_APPLICATION_PROTOCOL/.test((error as NodeJS.ErrnoException).code ?? '')
}
