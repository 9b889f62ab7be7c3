import type { Wire } from '../local-stream.ts'
import type { LocalTransport, Published } from '../local-transport.ts'
import { ownerOf } from '../topics.ts'
import { MAX_QUEUED_GOSSIP_BYTES, type PeerId } from '../transport.ts'

/** The number of subscribers to which one of them relays, as in gossipsub's mesh. */
const RELAYED_TO = 6

export interface OwnedTopicsComponents {
  transportOf(peer: PeerId): LocalTransport | undefined
  /** Creates one direction of a new stream whose bytes count as published. */
  wire(from: PeerId, to: PeerId): Wire
  /** Bytes that each copy of a message takes besides its content. */
  readonly envelopeBytes: number
}

interface Spreading {
  readonly message: Published
  /** The peers that relays leave out: the author, and the recipients that a topic's owner names. */
  readonly skipped: ReadonlySet<PeerId>
  readonly seen: Set<PeerId>
}

/**
 * Gossip on a peer's own topic, which few subscribe to and which carries bulk data. As on the real network, each connection has one
 * stream for it, whose messages arrive in order and share the bandwidth with all other streams.
 */
export class OwnedTopics {
  readonly #c: OwnedTopicsComponents
  /** The stream for each sender and receiver, with the bytes that have not arrived yet. */
  readonly #streams = new Map<string, { wire: Wire; bytes: number }>()

  constructor(components: OwnedTopicsComponents) {
    this.#c = components
  }

  publish(author: LocalTransport, message: Published): void {
    const recipients = this.#subscribers(author, message.topic)
    const skipped = new Set([author.id, ...(ownerOf(message.topic) === author.id ? recipients : [])])
    const spreading = { message, skipped, seen: new Set<PeerId>() }
    for (const to of recipients) this.#send(author.id, to, spreading)
  }

  /** Drops what waits for a peer, which is lost with the connection. */
  disconnected(from: PeerId, to: PeerId): void {
    this.#streams.get(`${from} ${to}`)?.wire.drop()
    this.#streams.delete(`${from} ${to}`)
  }

  #subscribers(via: LocalTransport, topic: string): PeerId[] {
    return via.connected().filter(peer => this.#c.transportOf(peer)?.hears(topic))
  }

  #send(from: PeerId, to: PeerId, spreading: Spreading): void {
    const stream = this.#streams.get(`${from} ${to}`) ?? { wire: this.#c.wire(from, to), bytes: 0 }
    this.#streams.set(`${from} ${to}`, stream)
    const bytes = spreading.message.data.byteLength + this.#c.envelopeBytes
    if (stream.bytes + bytes > MAX_QUEUED_GOSSIP_BYTES) return
    stream.bytes += bytes
    stream.wire.carry(bytes, () => {
      stream.bytes -= bytes
      this.#arrive(from, to, spreading)
    })
  }

  #arrive(from: PeerId, to: PeerId, spreading: Spreading): void {
    const { message, skipped, seen } = spreading
    const receiver = this.#c.transportOf(to)
    if (!receiver?.connectionTo(from) || seen.has(to)) return
    seen.add(to)
    if (receiver.deliver(message) !== 'accept') return
    const mesh = this.#subscribers(receiver, message.topic)
    // A peer that has the message says so, by IDONTWANT.
    const lacking = mesh.filter(peer => !skipped.has(peer) && !seen.has(peer))
    for (const next of lacking.slice(0, RELAYED_TO)) this.#send(to, next, spreading)
  }
}
