import type { ExchangeEvent } from '../core/telemetry.ts'

/** What an exchange came to, as far as it got. */
export type ExchangeReport = Pick<ExchangeEvent, 'weight' | 'staleness' | 'distance' | 'covered'>

type Known = 'role' | 'id' | 'partner' | 'shard' | 'outcome' | 'ms'

/** Builds the event that reports an exchange. Numbers that are left out are 0. */
export function exchangeEvent(event: Pick<ExchangeEvent, Known> & Partial<Omit<ExchangeEvent, Known>>): ExchangeEvent {
  return { type: 'exchange', weight: 0, staleness: 0, distance: 0, bytesSent: 0, bytesReceived: 0, ...event }
}
