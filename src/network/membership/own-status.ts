import { MAX_SHARDS } from '../../core/model/layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import {
  MAX_NAME,
  MAX_REPORTED_EXCHANGES,
  MAX_STATUS_ADDRESSES,
  type ReportedCalls,
  type ReportedExchange,
  STATUS_VERSION,
  type Status,
  sameItems,
} from './status.ts'

/** The fields of its status that a peer sets itself. */
export type Statement = Pick<
  Status,
  | 'name'
  | 'state'
  | 'shards'
  | 'step'
  | 'tokens'
  | 'loss'
  | 'staleness'
  | 'tokensPerSecond'
  | 'account'
  | 'backend'
  | 'region'
  | 'isVolunteer'
  | 'quorum'
>

/** What this peer says next about itself, and about what it did since it last spoke. */
export class OwnStatus {
  readonly #clock: Clock
  #statement: Statement = {
    state: 'joining',
    shards: [],
    step: 0,
    tokens: 0,
    loss: null,
    staleness: 0,
    tokensPerSecond: 0,
    backend: '',
  }
  #exchanges: (Omit<ReportedExchange, 'ago'> & { at: number })[] = []
  #calls: (Omit<ReportedCalls, 'ago'> & { at: number })[] = []
  #sequence = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get current(): Readonly<Statement> {
    return this.#statement
  }

  /**
   * Changes the next status. @returns whether the others should know at once: the state, the quorum or the shards are
   * new
   */
  update(changes: Partial<Statement>): boolean {
    const before = this.#statement
    this.#statement = { ...before, ...changes }
    const { state, quorum, shards } = this.#statement
    return state !== before.state || quorum !== before.quorum || !sameItems(shards, before.shards)
  }

  /** Queues an exchange for the next status. Only the newest few are sent. */
  reportExchange(exchange: Omit<ReportedExchange, 'ago'>): void {
    const { id, partner, shard, ms, staleness, distance } = exchange
    this.#exchanges.push({
      ...exchange,
      id: id.slice(0, MAX_NAME),
      partner: partner.slice(0, MAX_NAME),
      shard: shard.slice(0, MAX_NAME),
      ms: finite(ms),
      staleness: finite(staleness),
      distance: Number.isFinite(distance) ? distance : null,
      at: this.#clock.now(),
    })
    if (this.#exchanges.length > MAX_REPORTED_EXCHANGES) this.#exchanges.shift()
  }

  /** Queues a group of calls for the next status. Only the newest few are sent. */
  reportCalls(calls: Omit<ReportedCalls, 'ago'>): void {
    this.#calls.push({ ...calls, at: this.#clock.now() })
    if (this.#calls.length > MAX_REPORTED_EXCHANGES) this.#calls.shift()
  }

  /** Builds the next status. Each exchange and group of calls appears in one status only. */
  next({ startedAt, addresses }: Pick<Status, 'startedAt' | 'addresses'>): Status {
    this.#sequence += 1
    const now = this.#clock.now()
    const exchanges = this.#exchanges.map(({ at, ...exchange }) => ({ ...exchange, ago: now - at }))
    const calls = this.#calls.map(({ at, ...calls }) => ({ ...calls, ago: now - at }))
    this.#exchanges = []
    this.#calls = []
    const { shards, loss, staleness, tokensPerSecond } = this.#statement
    return {
      ...this.#statement,
      version: STATUS_VERSION,
      sequence: this.#sequence,
      startedAt,
      shards: shards.slice(0, MAX_SHARDS),
      // A diverged or not yet started trainer must not make its peer look dead.
      loss: Number.isFinite(loss) ? loss : null,
      staleness: finite(staleness),
      tokensPerSecond: finite(tokensPerSecond),
      ...(exchanges.length > 0 && { exchanges }),
      ...(calls.length > 0 && { calls }),
      addresses: addresses.slice(0, MAX_STATUS_ADDRESSES),
    }
  }
}

function finite(value: number): number {
  return Number.isFinite(value) ? value : 0
}
