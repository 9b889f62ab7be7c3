import { addOutcome, type ExchangeCounts, noExchanges } from '../../core/exchange-counts.ts'
import { ALL_PEERS, type ExchangeEvent } from '../../core/telemetry.ts'
import { countOf } from './merge-events.ts'
import { countStaleness, noStaleness, type StalenessCounts } from './staleness-counts.ts'

/** What exchange events add up to: of one peer, or of all peers of a run. */
export interface ExchangeTotals {
  /** The exchanges that the initiator recorded, which counts each one once. */
  readonly exchanges: ExchangeCounts
  /** The exchanges that the responder recorded. */
  readonly answered: ExchangeCounts
  /** Whether initiators publish to all peers. */
  readonly publishes: boolean
  /**
   * The staleness of the successful exchanges, in local steps of the initiator, or of the receiver if initiators
   * publish to all peers.
   */
  readonly staleness: StalenessCounts
  /** The bytes sent and received, in either role. */
  readonly bytesSent: number
  readonly bytesReceived: number
}

export const emptyTotals: ExchangeTotals = {
  exchanges: noExchanges,
  answered: noExchanges,
  publishes: false,
  staleness: noStaleness,
  bytesSent: 0,
  bytesReceived: 0,
}

/** Returns the totals after one more exchange. Pure. */
export function addExchange(totals: ExchangeTotals, event: ExchangeEvent): ExchangeTotals {
  const publishes = totals.publishes || isFormerPublication(event)
  const role = event.role === 'initiator' ? 'exchanges' : 'answered'
  const stale = event.outcome === 'ok' && knowsStaleness(event, publishes)
  return {
    exchanges: totals.exchanges,
    answered: totals.answered,
    [role]: addOutcome(totals[role], event.outcome, countOf(event)),
    publishes,
    staleness: stale ? countStaleness(totals.staleness, event.staleness, countOf(event)) : totals.staleness,
    bytesSent: totals.bytesSent + event.bytesSent,
    bytesReceived: totals.bytesReceived + event.bytesReceived,
  }
}

/**
 * Whether an event is a publication to all peers. Up to release 0.7, a peer recorded those as the exchanges that it
 * initiated, and their receivers were responders.
 */
export const isFormerPublication = ({ role, partner }: ExchangeEvent): boolean =>
  role === 'initiator' && partner === ALL_PEERS

/**
 * Whether this side of an exchange counts its staleness, so that each counts once: the initiator, or the receiver of
 * what is published to all peers.
 */
export function knowsStaleness({ role, partner }: ExchangeEvent, publishes: boolean): boolean {
  return publishes ? role === 'responder' : role === 'initiator' && partner !== ALL_PEERS
}
