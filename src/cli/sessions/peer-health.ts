import type { StateEvent, TelemetryEvent } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Health, Probed } from '../../http/probes.ts'

/** A peer has stalled when a step takes this long, and this many times as long as its slowest one so far. */
const STALL = { ms: 600_000, times: 10 }

/**
 * Derives a training peer's health from its events, for the probes of --health. A trainer that crashes ends the
 * process; this notices one that hangs.
 */
export class PeerHealth implements Probed {
  readonly #clock: Pick<Clock, 'now'>
  #state: StateEvent['state'] = 'starting'
  #progressAt = 0
  /** The duration of the slowest step so far. It is undefined until the first step, which may take any time. */
  #slowestMs: number | undefined

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  write(event: TelemetryEvent): void {
    // A site that waits for another is not stuck.
    if (event.type === 'progress' && event.slowest) this.#progressAt = this.#clock.now()
    if (event.type !== 'state' && event.type !== 'step') return
    const now = this.#clock.now()
    if (event.type === 'state') this.#state = event.state
    else this.#slowestMs = Math.max(this.#slowestMs ?? 0, now - this.#progressAt)
    this.#progressAt = now
  }

  health(): Health {
    const status = this.#state
    const limit = Math.max(STALL.ms, STALL.times * (this.#slowestMs ?? Infinity))
    if (status === 'training' && this.#clock.now() - this.#progressAt > limit) {
      return { status: 'stalled', live: false, ready: false }
    }
    return { status, live: true, ready: status === 'training' || status === 'lingering' }
  }
}
