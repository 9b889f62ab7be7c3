import { addOutcome, type ExchangeCounts, noExchanges } from '../../core/events/exchange-counts.ts'
import type { ExchangeEvent } from '../../core/events/telemetry.ts'
import { countOf } from './merge-events.ts'
import { countStaleness, noStaleness, type StalenessCounts } from './staleness-counts.ts'

/** What exchange events add up to: of one peer, or of all peers of a run. */
export interface ExchangeTotals {
  /** The exchanges that the initiator recorded, which counts each one once. */
  readonly exchanges: ExchangeCounts
  /** The exchanges that the responder recorded. */
  readonly answered: ExchangeCounts
  /** The staleness of the successful exchanges, in local steps of the initiator. */
  readonly staleness: StalenessCounts
  /** The bytes sent and received, in either role. */
  readonly bytesSent: number
  readonly bytesReceived: number
}

export const emptyTotals: ExchangeTotals = {
  exchanges: noExchanges,
  answered: noExchanges,
  staleness: noStaleness,
  bytesSent: 0,
  bytesReceived: 0,
}

/** Returns the totals after one more exchange. Pure. */
export function addExchange(totals: ExchangeTotals, event: ExchangeEvent): ExchangeTotals {
  const role = event.role === 'initiator' ? 'exchanges' : 'answered'
  const stale = event.outcome === 'ok' && event.role === 'initiator'
  return {
    exchanges: totals.exchanges,
    answered: totals.answered,
    [role]: addOutcome(totals[role], event.outcome, countOf(event)),
    staleness: stale ? countStaleness(totals.staleness, event.staleness, countOf(event)) : totals.staleness,
    bytesSent: totals.bytesSent + event.bytesSent,
    bytesReceived: totals.bytesReceived + event.bytesReceived,
  }
}
