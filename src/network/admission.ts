import { deriveTransport } from './derived-transport.ts'
import type { PeerId, Transport } from './transport.ts'

/**
 * What another peer asks for: a connection, a stream of a protocol on it, or that its message on a topic is read. `address` is where
 * the connection comes from, as a multiaddr: many peers may share a host.
 */
export type AdmissionRequest =
  | { kind: 'connection'; peer: PeerId; address: string }
  | { kind: 'stream'; peer: PeerId; address: string; protocol: string }
  /** For a message, `peer` is the author, who signed it; other peers may have relayed it. */
  | { kind: 'message'; peer: PeerId; topic: string; bytes: number }

/** Decides whether a request is admitted. It must return at once and never throw. */
export type AdmissionRule = (request: AdmissionRequest) => boolean

/**
 * The one place where inbound connections, streams and messages are admitted, before any handler reads a byte. The program brings
 * the rule; the default admits all.
 */
export class AdmissionGate {
  readonly #rule: AdmissionRule
  readonly #refused: Record<string, number> = {}

  constructor(rule: AdmissionRule = () => true) {
    this.#rule = rule
  }

  /** The number of requests refused so far, by protocol or topic. Connections count under `connection`. */
  get refused(): Readonly<Record<string, number>> {
    return this.#refused
  }

  /** Applies the rule, and counts a refusal. */
  admits(request: AdmissionRequest): boolean {
    if (this.#rule(request)) return true
    const name = 'protocol' in request ? request.protocol : 'topic' in request ? request.topic : 'connection'
    this.#refused[name] = (this.#refused[name] ?? 0) + 1
    return false
  }

  /** Wraps a transport so that this gate stands in front of all protocols and topics handled through it. */
  guard(transport: Transport): Transport {
    return deriveTransport(transport, {
      handle: (protocol, handler) =>
        transport.handle(protocol, async (channel, signal) => {
          const { peer, address } = channel
          if (!this.admits({ kind: 'stream', peer, address, protocol })) {
            throw new Error(`Peer ${peer} is not admitted to ${protocol}`) // resets the stream
          }
          await handler(channel, signal)
        }),
      subscribe: (topic, validate) =>
        transport.subscribe(topic, (peer, data) =>
          // The message is ignored and not rejected, because the peer that relayed it cannot know this peer's rule.
          this.admits({ kind: 'message', peer, topic, bytes: data.length }) ? validate(peer, data) : 'ignore',
        ),
    })
  }
}
