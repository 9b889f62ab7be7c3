import { ALL_SHARDS, type ExchangeEvent, type ExchangeOutcome } from '../../core/events/telemetry.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import { type AveragingCounters, countOutcome, countStaleness, zeroCounters } from '../averager.ts'
import { exchangeEvent } from '../failure.ts'
import type { SparseComponents } from './shared-sum.ts'
import type { SignedUpdate } from './update-store.ts'

/** The fewest updates that are reported as one exchange, where a pass over the model has fewer. */
const LEAST_UPDATES = 10

/** Counts the updates on one stream. */
export interface StreamTally {
  /** Counts an update that has arrived after `ms`. */
  count(update: Pick<SignedUpdate, 'log' | 'number'>, ms?: number): void
  /** Reports the updates that no event has covered yet, or a failure. */
  end(outcome: ExchangeOutcome): void
}

/**
 * Records the traffic of `sparse` averaging in the event log and the counters. One pass over the model, from one site
 * to another, counts as an exchange: an event for each update would flood logs and heartbeats.
 */
export class Traffic {
  readonly counters: AveragingCounters = zeroCounters()
  /** The figures of the latest update and rebase, which go into the next event. */
  latest: Pick<ExchangeEvent, 'staleness' | 'distance' | 'outerRate'> = { staleness: 0, distance: 0 }
  readonly #c: SparseComponents

  constructor(components: SparseComponents) {
    this.#c = components
  }

  /** Begins to count the updates on a stream. The side that sends them has the role `initiator`. */
  open(role: ExchangeEvent['role'], channel: Channel): StreamTally {
    const receiver = role === 'initiator' ? channel.peer : this.#c.transport.id
    let counted = { sent: 0, received: 0 }
    let last: { id: string; ms: number } | undefined
    const end = (outcome: ExchangeOutcome): void => {
      if (outcome === 'ok' && !last) return
      const bytes = {
        bytesSent: channel.bytesSent - counted.sent,
        bytesReceived: channel.bytesReceived - counted.received,
      }
      this.record(role, channel.peer, { outcome, ...last, ...bytes })
      counted = { sent: channel.bytesSent, received: channel.bytesReceived }
      last = undefined
    }
    return {
      end,
      count: ({ log, number }, ms = 0) => {
        last = { id: `${log.id.slice(0, 6)}-${number}-${receiver.slice(-6)}`, ms: Math.round(ms) + (last?.ms ?? 0) }
        if (number % Math.max(LEAST_UPDATES, this.#c.ranges.length) === 0) end('ok')
      },
    }
  }

  /** Counts one exchange, and records its event. */
  record(
    role: ExchangeEvent['role'],
    partner: PeerId,
    known: Partial<ExchangeEvent> & { outcome: ExchangeOutcome },
  ): void {
    const { telemetry, reputation, clock } = this.#c
    const isOk = known.outcome === 'ok'
    const subject = {
      role,
      partner,
      shard: ALL_SHARDS,
      id: `sparse-${Math.floor(clock.date())}-${partner.slice(-6)}`,
      ms: 0,
    }
    const event = exchangeEvent({ ...subject, ...(isOk && { ...this.latest, weight: 1 }), ...known })
    this.counters.bytesSent += event.bytesSent
    this.counters.bytesReceived += event.bytesReceived
    if (role === 'initiator') countOutcome(this.counters, event.outcome)
    if (isOk) {
      reputation.delivered(partner)
      if (role === 'initiator') countStaleness(this.counters, event.staleness)
      else this.counters.served++
    }
    telemetry.record(event)
  }
}
