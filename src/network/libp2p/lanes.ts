import type { TLSSocket } from 'node:tls'
import type { Connection, Stream } from '@libp2p/interface'
import * as z from 'zod'
import { asError } from '../../core/errors.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { abortable } from '../../core/time/deadline.ts'
import { type ByteStream, channelBroken } from '../byte-stream.ts'
import { FramedChannel } from '../framed-channel.ts'
import { receiveMessage, sendMessage } from '../messages.ts'
import { isPlainTcp } from './addresses.ts'
import { IdleLanes, onNextStream } from './idle-lanes.ts'
import type { MurmurNode } from './node.ts'
import type { AcceptSocket } from './shared-tcp.ts'
import { libp2pByteStream } from './stream.ts'
import { dialTls, HANDSHAKE_MS, isUnsupported, type Ticket, TlsListener, ticketSchema } from './tls-listener.ts'
import { TlsStream } from './tls-stream.ts'

/** Milliseconds after a failure until lanes are tried again: the port may be closed for good. */
const RETRY_MS = 60_000

/** Lanes that one peer may have open to another: as many as libp2p allows streams of a protocol. */
const MAX_LANES = 32

const laneTicket = ticketSchema.extend({
  /** The protocol of the one lane that the sender wants; without it, the receiver opens lanes of its own. */
  protocol: z.string().max(255).optional(),
})

/**
 * The protocol by which lanes are granted. Each stream carries one ticket, from the peer that accepted the connection
 * to the one that dialled.
 */
const TICKET_PROTOCOL = declareProtocol({
  id: '/murmuration/lane/3.0.0',
  schemas: { ticket: ticketSchema, laneTicket },
  deadlineMs: HANDSHAKE_MS,
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

/** Serves a lane that another peer opened. */
export type LaneHandler = (stream: ByteStream, connection: Connection) => void

/**
 * Lanes are streams on TCP connections of their own, beside the libp2p connection of two peers: Node's native TLS encrypts them,
 * several times faster than libp2p does. The peer that accepted the libp2p connection sends the other a key over it, which
 * proves both identities; the peer that dialled it dials the lanes too, to the same port. A lane stays open for its opener's next stream.
 */
export class Lanes {
  readonly #handlers = new Map<string, LaneHandler>()
  readonly #listener = new TlsListener(protocol => protocol === TICKET_PROTOCOL.id || this.#handlers.has(protocol))
  readonly #granted = new WeakMap<Connection, Ticket>()
  readonly #received = new WeakMap<Connection, Promise<Ticket>>()
  /** When the last attempt to open a lane beside each connection failed. */
  readonly #failed = new WeakMap<Connection, number>()
  /** Number of lanes that the other peer has open. */
  readonly #served = new WeakMap<Connection, number>()
  readonly #idle = new WeakMap<Connection, IdleLanes>()

  /** Takes over a TCP connection that begins with a TLS handshake. */
  readonly accept: AcceptSocket = (socket, opened) => this.#listener.accept(socket, opened)

  async serve(node: MurmurNode): Promise<void> {
    await node.handle(TICKET_PROTOCOL.id, async (stream, connection) => {
      const bytes = bytesOf(connection, stream)
      try {
        await (connection.direction === 'inbound' ? this.#grant(connection, bytes) : this.#redeem(connection, bytes))
        await bytes.release()
      } catch (error) {
        bytes.abort(asError(error))
      }
    })
  }

  handle(protocol: string, handler: LaneHandler): void {
    this.#handlers.set(protocol, handler)
  }

  /**
   * Opens a lane beside the connection; undefined if there can be none, as through relays, or if the peer does not
   * handle the protocol.
   */
  async open(connection: Connection, protocol: string, signal: AbortSignal): Promise<ByteStream | undefined> {
    signal.throwIfAborted()
    const idle = this.#idle.get(connection) ?? new IdleLanes()
    this.#idle.set(connection, idle)
    const tls = idle.take(protocol) ?? (await this.#connect(connection, protocol, signal))
    if (!tls || tls.destroyed) return undefined
    return streamOf(connection, tls, () => idle.add(protocol, tls))
  }

  async #connect(connection: Connection, protocol: string, signal: AbortSignal): Promise<TLSSocket | undefined> {
    if (!this.#mayOpen(connection)) return undefined
    const bounded = AbortSignal.any([signal, AbortSignal.timeout(TICKET_PROTOCOL.deadlineMs)])
    try {
      if (connection.direction === 'inbound') return await this.#invite(connection, protocol, bounded)
      const ticket = await abortable(this.#ticketFor(connection), bounded)
      return tiedTo(connection, await dialTls(connection.remoteAddr, ticket, protocol, bounded))
    } catch (error) {
      signal.throwIfAborted()
      if (!isUnsupported(error)) this.#failed.set(connection, performance.now())
      return undefined
    }
  }

  #mayOpen(connection: Connection): boolean {
    const failed = this.#failed.get(connection) ?? Number.NEGATIVE_INFINITY
    const { limits, remoteAddr } = connection
    return !limits && isPlainTcp(remoteAddr) && performance.now() - failed >= RETRY_MS
  }

  /** Asks the peer that was dialled for a ticket, once for a connection. */
  #ticketFor(connection: Connection): Promise<Ticket> {
    const known = this.#received.get(connection)
    if (known) return known
    const ticket = receiveFirstTicket(connection)
    this.#received.set(connection, ticket)
    ticket.catch(() => this.#received.delete(connection))
    return ticket
  }

  /** Gives the peer that dialled a ticket for lanes of its own, the same each time. */
  async #grant(connection: Connection, bytes: ByteStream): Promise<void> {
    let ticket = this.#granted.get(connection)
    if (!ticket) {
      const issued = this.#listener.issue((tls, protocol) => this.#serve(connection, tls, protocol))
      connection.addEventListener('close', () => this.#listener.revoke(issued))
      this.#granted.set(connection, issued)
      ticket = issued
    }
    await sendMessage(channelOf(connection, bytes), ticket, bytes.broken)
  }

  /** Has the peer that dialled this one open a lane, since only that peer knows a way. */
  async #invite(connection: Connection, protocol: string, signal: AbortSignal): Promise<TLSSocket | undefined> {
    const bytes = bytesOf(connection, await connection.newStream(TICKET_PROTOCOL.id, { signal }))
    const { promise, resolve } = Promise.withResolvers<TLSSocket>()
    const ticket = this.#listener.issue(tls => {
      this.#listener.revoke(ticket) // it opens one
      resolve(tiedTo(connection, tls))
    })
    try {
      await sendMessage(channelOf(connection, bytes), { ...ticket, protocol }, signal)
      // The peer ends the stream if it does not handle the protocol, and resets it if it cannot dial.
      return await Promise.race([abortable(promise, signal), bytes.read(signal).then(() => undefined)])
    } finally {
      this.#listener.revoke(ticket)
      void bytes.release()
    }
  }

  /** Dials the lane that the other peer wants to open. */
  async #redeem(connection: Connection, bytes: ByteStream): Promise<void> {
    const signal = AbortSignal.any([bytes.broken, AbortSignal.timeout(TICKET_PROTOCOL.deadlineMs)])
    const { protocol = '', ...ticket } = await receiveMessage(channelOf(connection, bytes), laneTicket, signal)
    if (!this.#handlers.has(protocol) || !isPlainTcp(connection.remoteAddr)) return
    this.#serve(connection, await dialTls(connection.remoteAddr, ticket, TICKET_PROTOCOL.id, signal), protocol)
    await bytes.read(signal) // until the other side has the lane
  }

  /** Serves a lane that the other peer opened. */
  #serve(connection: Connection, tls: TLSSocket, protocol: string): void {
    const handler = this.#handlers.get(protocol)
    const count = (change: number) => this.#served.set(connection, (this.#served.get(connection) ?? 0) + change)
    if (!handler || this.#served.get(connection) === MAX_LANES) {
      tls.destroy()
      return
    }
    count(1)
    tls.once('close', () => count(-1))
    tiedTo(connection, tls)
    const awaitNext = () => onNextStream(tls, serve)
    const serve = (): void => handler(streamOf(connection, tls, awaitNext), connection)
    serve()
  }
}

async function receiveFirstTicket(connection: Connection): Promise<Ticket> {
  const signal = AbortSignal.timeout(TICKET_PROTOCOL.deadlineMs)
  const bytes = bytesOf(connection, await connection.newStream(TICKET_PROTOCOL.id, { signal }))
  try {
    return await receiveMessage(channelOf(connection, bytes), ticketSchema, signal)
  } finally {
    void bytes.release()
  }
}

/** Makes a lane end with its libp2p connection, as all streams of that connection do. */
function tiedTo(connection: Connection, tls: TLSSocket): TLSSocket {
  const end = () => tls.destroy(channelBroken(connection.remotePeer.toString(), 'ended with the connection'))
  connection.addEventListener('close', end)
  tls.once('close', () => connection.removeEventListener('close', end))
  return tls.on('error', () => {}) // between two streams, nobody needs to know
}

function streamOf({ remotePeer }: Connection, tls: TLSSocket, reuse: () => void): ByteStream {
  return new TlsStream(remotePeer.toString(), tls, reuse)
}

function bytesOf(connection: Connection, stream: Stream): ByteStream {
  return libp2pByteStream(connection.remotePeer.toString(), stream)
}

function channelOf({ remotePeer, remoteAddr }: Connection, bytes: ByteStream): FramedChannel {
  return new FramedChannel(remotePeer.toString(), remoteAddr.toString(), bytes)
}
