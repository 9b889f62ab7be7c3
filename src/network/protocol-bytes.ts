import { findProtocol, type Protocol } from '../core/mesh/protocols.ts'
import type { Channel, Transport } from './transport.ts'
import { watchStreams } from './watch-streams.ts'

type Bytes = Pick<Channel, 'bytesSent' | 'bytesReceived'>

/** Beyond so many open streams the oldest counts as ended, since a user's averager may never close its own. */
const MOST_OPEN = 4096

/** Running totals of bytes by the name of a protocol or topic, open streams included. */
export class ProtocolBytes {
  readonly #ended = new Map<string, Bytes>()
  readonly #open = new Map<Channel, string>()

  /**
   * Wraps a transport so that its streams are counted. @param served if given, only this peer's answers on that
   * protocol count
   */
  watch(transport: Transport, served?: Protocol): Transport {
    return watchStreams(transport, (id, role) => {
      if (served && (id !== served.id || role !== 'responder')) return undefined
      return {
        onOpen: channel => {
          this.#open.set(channel, findProtocol(id)?.name ?? 'undeclared')
          if (this.#open.size > MOST_OPEN) this.#end(this.#open.keys().next().value!)
        },
        onEnd: channel => channel && this.#end(channel),
      }
    })
  }

  add(name: string, bytes: Bytes): void {
    addTo(this.#ended, name, bytes)
  }

  totals(): Map<string, Bytes> {
    const totals = new Map(this.#ended)
    for (const [channel, name] of this.#open) addTo(totals, name, channel)
    return totals
  }

  #end(channel: Channel): void {
    const name = this.#open.get(channel)
    if (name) this.add(name, channel)
    this.#open.delete(channel)
  }
}

function addTo(totals: Map<string, Bytes>, name: string, more: Bytes): void {
  const { bytesSent = 0, bytesReceived = 0 } = totals.get(name) ?? {}
  totals.set(name, { bytesSent: bytesSent + more.bytesSent, bytesReceived: bytesReceived + more.bytesReceived })
}

/** Wraps a transport, and counts the bytes that its handler of one protocol sends. */
export function countServed(transport: Transport, protocol: Protocol): { transport: Transport; bytes(): number } {
  const counted = new ProtocolBytes()
  return {
    transport: counted.watch(transport, protocol),
    bytes: () => counted.totals().get(protocol.name)?.bytesSent ?? 0,
  }
}
