import type { ExchangeFailure } from '../../core/events/telemetry.ts'

/**
 * One averaging exchange, the micro-batches that a peer sent to the next stage of the model in about a second, or a question that another
 * peer's model answered: a pulse on the edge of its pair. Reported once, by its initiator where the dashboard receives its messages.
 */
export interface Exchange {
  kind: 'average' | 'calls' | 'answer'
  /** An id that is the same on both sides. */
  id: string
  /** When the exchange ended; it started `ms` earlier. */
  time: number
  /** The initiator and the responder. */
  from: string
  to: string
  /** The shard's name, or for an answer the model's name. */
  shard: string
  outcome: 'ok' | ExchangeFailure
  /** The milliseconds from start to end; for calls, their mean. */
  ms: number
  /** The bytes in both directions. */
  bytes: number
  /** Local steps that the reporting peer made meanwhile. */
  staleness: number | null
  /** Root mean square difference of the shard's parameters. */
  consensusDistance: number | null
}

/** `GET /api/exchanges?from=<ms>&to=<ms>&limit=<n>`: the exchanges that ended in (from, to], oldest first. */
export interface ExchangePage {
  from: number
  to: number
  exchanges: readonly Exchange[]
  /** How many older exchanges in that time were left out. */
  omitted: number
}
