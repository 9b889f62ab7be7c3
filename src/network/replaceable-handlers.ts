import { deriveTransport } from './derived-transport.ts'
import type { ChannelHandler, Transport } from './transport.ts'

/** Wraps a transport so that a protocol may be handled again. The latest handler answers. */
export function withReplaceableHandlers(transport: Transport): Transport {
  const handlers = new Map<string, ChannelHandler>()
  return deriveTransport(transport, {
    async handle(protocol, handler) {
      const isFirst = !handlers.has(protocol)
      handlers.set(protocol, handler)
      if (isFirst) await transport.handle(protocol, (channel, signal) => handlers.get(protocol)!(channel, signal))
    },
  })
}
