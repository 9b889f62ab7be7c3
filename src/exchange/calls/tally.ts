import type { CallsEvent, Telemetry } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'

/** The milliseconds that one event covers. There are too many calls for an event each. */
const PERIOD = 1000

/** The most successful calls in one event. */
const MOST = 64

export interface FinishedCall {
  /** The call's duration; undefined if it failed. */
  ms?: number
  bytesSent: number
  bytesReceived: number
}

export interface CallTallyComponents {
  clock: Pick<Clock, 'now'>
  telemetry: Telemetry
  /** Fires when the peer stops. What is left is recorded then, and later calls at once. @default never */
  stopping?: AbortSignal
}

interface OpenTally {
  since: number
  event: CallsEvent
}

/** Logs the calls that a stage or slice makes, or answers, as one event a second for each other peer. */
export class CallTally {
  readonly #c: CallTallyComponents
  readonly #calls: Pick<CallsEvent, 'role' | 'shard'>
  readonly #open = new Map<PeerId, OpenTally>()

  constructor(components: CallTallyComponents, calls: Pick<CallsEvent, 'role' | 'shard'>) {
    this.#c = components
    this.#calls = calls
    components.stopping?.addEventListener('abort', () => this.#record(), { once: true })
  }

  add(partner: PeerId, { ms, bytesSent, bytesReceived }: FinishedCall): void {
    const { clock, stopping } = this.#c
    const now = clock.now()
    const { since, event } = this.#open.get(partner) ?? { since: now, event: this.#nothing(partner) }
    const sum: CallsEvent = {
      ...event,
      ms: ms === undefined ? event.ms : [...event.ms, Math.round(ms)],
      failed: event.failed + (ms === undefined ? 1 : 0),
      bytesSent: event.bytesSent + bytesSent,
      bytesReceived: event.bytesReceived + bytesReceived,
    }
    this.#open.set(partner, { since, event: sum })
    this.#record(({ since, event }) => stopping?.aborted || now - since >= PERIOD || event.ms.length >= MOST)
  }

  #record(isDue: (tally: OpenTally) => boolean = () => true): void {
    for (const [peer, tally] of this.#open) {
      if (!isDue(tally)) continue
      this.#open.delete(peer)
      this.#c.telemetry.record(tally.event)
    }
  }

  #nothing(partner: PeerId): CallsEvent {
    return { type: 'calls', ...this.#calls, partner, ms: [], failed: 0, bytesSent: 0, bytesReceived: 0 }
  }
}
