import type { Telemetry } from '../../../core/events/telemetry.ts'
import { findProtocol } from '../../../core/mesh/protocols.ts'
import type { Transport } from '../../../network/transport.ts'
import { watchStreams } from '../../../network/watch-streams.ts'

/** The fewest bytes that count as a transfer. A refusal is shorter. */
const LEAST_BYTES = 64

/**
 * Wraps a transport, so that it records each transfer that a protocol declares for the audit, even one that broke off.
 */
export function withTransferEvents(transport: Transport, telemetry: Telemetry): Transport {
  return watchStreams(transport, (id, role, partner) => {
    const { name: protocol, audit } = findProtocol(id) ?? {}
    if (protocol === undefined || typeof audit !== 'object' || audit.sender !== role) return undefined
    // Parameters are first offered, and a peer that has the same ones already, as at the start of a run, declines them.
    // Their values follow as bulk bytes.
    let isOnlyOffered = audit.content === 'parameters'
    return {
      onOpen(channel) {
        const { sendBulk } = channel
        channel.sendBulk = (...given) => {
          isOnlyOffered = false
          return sendBulk.apply(channel, given)
        }
      },
      onEnd(channel) {
        if (!channel || isOnlyOffered || channel.bytesSent < LEAST_BYTES) return
        const { address, bytesSent: bytes } = channel
        telemetry.record({ type: 'transfer', partner, address, protocol, content: audit.content, bytes })
      },
    }
  })
}
