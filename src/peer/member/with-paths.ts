import { ALL_PEERS, type Telemetry } from '../../core/events/telemetry.ts'
import type { Transport } from '../../network/transport.ts'

/** Adds to each event between two peers whether their connection is direct or relayed, which can change at any time. */
export function withPaths(telemetry: Telemetry, transport: Pick<Transport, 'pathTo'>): Telemetry {
  return {
    record(event) {
      if (event.type !== 'exchange' && event.type !== 'calls' && event.type !== 'answer') return telemetry.record(event)
      const path = event.partner === ALL_PEERS || event.partner === '' ? undefined : transport.pathTo?.(event.partner)
      telemetry.record(path ? { ...event, path } : event)
    },
  }
}
