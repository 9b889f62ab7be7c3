import { ALL_PEERS, type ExchangeEvent, type Recorded } from '../../core/events/telemetry.ts'
import { isMapping } from '../../core/settings/merge.ts'

/** Fills in the fields that the first releases did not record, in a line that is yet to be validated. */
export function withAddedFields(line: unknown): unknown {
  if (!isMapping(line)) return line
  if (line.type === 'evaluation') return { metrics: {}, ...line }
  return line.type === 'transfer' ? { protocol: 'unknown', ...line } : line
}

/**
 * Returns an event as today's peers record it. Under `fragments`, releases up to 0.7.0 had the roles the other way
 * round: the publisher was the initiator, and each receiver a responder.
 */
export function migrateEvent(event: Recorded): Recorded {
  if (event.type !== 'exchange') return event
  if (event.role === 'initiator') return event.partner === ALL_PEERS ? { ...event, role: 'responder' } : event
  return isReceivedFragment(event) ? { ...event, role: 'initiator' } : event
}

/** Only those receivers named an exchange `<publisher>-<step>-<offset>`. */
const isReceivedFragment = ({ id, partner, bytesSent }: ExchangeEvent): boolean =>
  bytesSent === 0 && id.startsWith(partner) && /^-\d+-\d+$/.test(id.slice(partner.length))
