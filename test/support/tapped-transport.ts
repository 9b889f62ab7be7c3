import { deriveTransport } from '../../src/network/derived-transport.ts'
import type { Channel, Transport } from '../../src/network/transport.ts'

export interface Sent {
  /** The protocol or topic. */
  on: string
  to?: string
  bytes: Buffer
  /** Of bulk bytes: the message before them. */
  header?: { part?: string; round?: number; group?: string; notes?: number[] }
}

/** Shows `see` all that leaves a site. It may change bulk bytes in place. */
export function tapped(transport: Transport, see: (sent: Sent) => unknown): Transport {
  const tap = (channel: Channel, on: string): Channel => {
    const [send, sendBulk] = [channel.send.bind(channel), channel.sendBulk.bind(channel)]
    let last = Buffer.from('{}')
    channel.send = (message, signal) => {
      last = Buffer.from(message)
      see({ on, to: channel.peer, bytes: last })
      return send(message, signal)
    }
    channel.sendBulk = async (source, signal) => {
      const bytes = Buffer.concat(await Array.fromAsync(source, chunk => Buffer.from(chunk)))
      see({ on, to: channel.peer, bytes, header: JSON.parse(last.toString()) })
      await sendBulk(bytes.length > 0 ? [Uint8Array.from(bytes)] : [], signal)
    }
    return channel
  }
  return deriveTransport(transport, {
    open: async (peer, protocol, ...rest) => tap(await transport.open(peer, protocol, ...rest), protocol),
    handle: (protocol, handler) =>
      transport.handle(protocol, (channel, signal) => handler(tap(channel, protocol), signal)),
    publish(topic, data) {
      see({ on: topic, bytes: Buffer.from(data) })
      return transport.publish(topic, data)
    },
  })
}
