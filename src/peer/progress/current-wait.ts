import type { Telemetry } from '../../core/events/telemetry.ts'
import { MOST_AWAITED, type Wait } from '../../core/events/wait.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Membership } from '../../network/membership/membership.ts'

/** The milliseconds from which a wait is worth telling, and between two events about the same wait. */
const MS = { least: 2000, every: 10_000 }

interface CurrentWaitComponents {
  clock: Clock
  telemetry: Telemetry
  membership: Membership
  onChange(): void
}

/** Holds why this site is waiting, and tells its own records, other sites and observers. */
export class CurrentWait {
  value: Wait | undefined
  readonly #c: CurrentWaitComponents
  #told = { subject: '', at: 0 }

  constructor(components: CurrentWaitComponents) {
    this.#c = components
  }

  /** Sets the current wait. Call it again and again during a wait, and with undefined when the wait is over. */
  set(given: Wait | undefined): void {
    const { clock, telemetry, membership, onChange } = this.#c
    const wait =
      given && given.waitedMs >= MS.least
        ? { ...given, waitedMs: Math.round(given.waitedMs), sites: given.sites.slice(0, MOST_AWAITED) }
        : undefined
    this.value = wait
    const subject = wait ? JSON.stringify([wait.reason, wait.sites, wait.more]) : ''
    if (subject === this.#told.subject && (!wait || clock.now() - this.#told.at < MS.every)) return
    this.#told = { subject, at: clock.now() }
    if (wait && wait.reason !== 'behind') membership.update({ tokensPerSecond: 0 })
    telemetry.record({ type: 'waiting', wait })
    onChange()
  }
}
