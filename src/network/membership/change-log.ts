import { type MembershipEvent, type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'

/** At most this many changes are recorded one by one in each window of `ms`. The others are summed up in one line. */
const ONE_BY_ONE = { changes: 64, ms: 60_000 }

/** Records who joined, left and was lost. New identities are free, so their number must not fill logs and terminals. */
export class ChangeLog {
  readonly #clock: Clock
  readonly #telemetry: Telemetry
  #until = 0
  #recorded = 0
  #reserve: number
  #others = { joined: 0, left: 0, lost: 0 }

  /** @param reserve how many changes beyond the limit may be recorded over the whole session */
  constructor(clock: Clock, telemetry: Telemetry, reserve = 0) {
    this.#reserve = reserve
    this.#clock = clock
    this.#telemetry = telemetry
  }

  record(event: Omit<MembershipEvent, 'type'>): void {
    this.sumUp()
    this.#recorded += 1
    if (this.#recorded > ONE_BY_ONE.changes && this.#reserve-- <= 0) this.#others[event.change] += 1
    else this.#telemetry.record({ type: 'membership', ...event })
  }

  /** Once the current window is over, warns of how many changes were not recorded in it. */
  sumUp(): void {
    const now = this.#clock.now()
    if (now < this.#until) return
    const { joined, left, lost } = this.#others
    this.#until = now + ONE_BY_ONE.ms
    this.#recorded = 0
    this.#others = { joined: 0, left: 0, lost: 0 }
    if (joined + left + lost === 0) return
    const message = `In the last minute ${joined} more peers joined, ${left} left and ${lost} were lost`
    warn(this.#telemetry, 'many-changes', new Error(message))
  }
}
