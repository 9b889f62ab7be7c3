import type { Telemetry, TransferEvent } from '../../../core/telemetry.ts'
import { deriveTransport } from '../../../network/derived-transport.ts'
import type { Transport } from '../../../network/transport.ts'

/** The protocols by which a member asks for parameters. */
const CONTENTS = new Map<string | undefined, TransferEvent['content']>([
  ['state', 'parameters'],
  ['adopted', 'parameters'],
  ['witness', 'samples'],
  ['copy', 'expert'],
])

/** A refusal is shorter. */
const LEAST_BYTES = 64

/** The same transport, which records who has read this peer's parameters, also if the transfer broke off. */
export function withTransferEvents(transport: Transport, telemetry: Telemetry): Transport {
  return deriveTransport(transport, {
    handle(protocol, handler) {
      const content = CONTENTS.get(protocol.split('/')[2])
      if (!content) return transport.handle(protocol, handler)
      return transport.handle(protocol, (channel, signal) =>
        handler(channel, signal).finally(() => {
          const { peer: partner, address, bytesSent: bytes } = channel
          if (bytes >= LEAST_BYTES) telemetry.record({ type: 'transfer', partner, address, content, bytes })
        }),
      )
    },
  })
}
