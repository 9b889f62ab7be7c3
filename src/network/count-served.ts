import { deriveTransport } from './derived-transport.ts'
import type { Channel, Transport } from './transport.ts'

/** The same transport, with a running count of the bytes that its handler of one protocol sends. */
export function countServed(given: Transport, counted: string): { transport: Transport; bytes(): number } {
  const open = new Set<Channel>()
  let closed = 0
  const transport = deriveTransport(given, {
    handle(protocol, handler) {
      if (protocol !== counted) return given.handle(protocol, handler)
      return given.handle(protocol, async (channel, signal) => {
        open.add(channel)
        await handler(channel, signal).finally(() => {
          open.delete(channel)
          closed += channel.bytesSent
        })
      })
    },
  })
  return { transport, bytes: () => open.values().reduce((sum, { bytesSent }) => sum + bytesSent, closed) }
}
