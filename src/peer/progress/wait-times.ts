import type { Clock } from '../../core/clock.ts'
import { isLinkLimited, linkRemedy } from '../../core/link-limit.ts'
import { type StepEvent, type Telemetry, type Waited, warn } from '../../core/telemetry.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { rulesOf } from '../member/rules.ts'

/** Collects why a site did not train between two steps, and warns once if its link is the limit. */
export class WaitTimes {
  readonly #c: { clock: Clock; telemetry: Telemetry }
  readonly #run: RunSpecification
  #waited: Waited = { sitesMs: 0, networkMs: 0 }
  #networkMs = 0
  #firstStepAt: number | undefined
  #hasWarned = false

  constructor(components: { clock: Clock; telemetry: Telemetry }, run: RunSpecification) {
    this.#c = components
    this.#run = run
  }

  add(cause: keyof Waited, ms: number): void {
    this.#waited[cause] += ms
  }

  /** Returns the waiting times for a step's event, and starts counting anew. Call it after each step. */
  take(): Pick<StepEvent, 'waited'> {
    const { clock, telemetry } = this.#c
    const waited = this.#waited
    this.#waited = { sitesMs: 0, networkMs: 0 }
    if (this.#firstStepAt === undefined) this.#firstStepAt = clock.now()
    else this.#networkMs += waited.networkMs
    if (!this.#hasWarned && isLinkLimited(this.#networkMs, clock.now() - this.#firstStepAt)) {
      this.#hasWarned = true
      const { name, isMasked } = rulesOf(this.#run)
      warn(telemetry, 'link-limited', `This site mostly waits for the network. ${linkRemedy(name, isMasked)}`)
    }
    return waited.sitesMs + waited.networkMs > 0 ? { waited } : {}
  }
}
