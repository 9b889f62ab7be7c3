import type { Delivery } from '../../core/events/delivery.ts'
import { type StepEvent, type Telemetry, type Waited, warn } from '../../core/events/telemetry.ts'
import { isLinkLimited, linkRemedy } from '../../core/mesh/link-limit.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { rulesOf } from '../member/rules.ts'
import type { Roster } from '../sites/roster.ts'
import { PathSpeeds, type SlowLink } from './path-speeds.ts'

const COMPARED_WITHIN_MS = 60_000

interface WaitComponents {
  self: PeerId
  clock: Clock
  telemetry: Telemetry
  roster: Pick<Roster, 'named' | 'sites'>
  isLive(peer: PeerId): boolean
  /** Returns the delivery under `sparse`, which measures its paths by itself. */
  delivery(): Delivery | undefined
}

/** Collects why a site did not train between two steps, and warns once if a link is the limit. */
export class WaitTimes {
  readonly paths: PathSpeeds
  readonly #c: WaitComponents
  readonly #run: RunSpecification
  #waited: Waited = { sitesMs: 0, networkMs: 0 }
  #networkMs = 0
  #firstStepAt: number | undefined
  #hasWarned = false

  constructor(components: WaitComponents, run: RunSpecification) {
    this.#c = components
    this.#run = run
    this.paths = new PathSpeeds(components.self)
  }

  add(cause: keyof Waited, ms: number): void {
    this.#waited[cause] += ms
  }

  /** Returns the waiting times for a step's event, and starts counting anew. Call it after each step. */
  take(): Pick<StepEvent, 'waited' | 'limitedBy'> {
    const { clock, telemetry, self } = this.#c
    const waited = this.#waited
    this.#waited = { sitesMs: 0, networkMs: 0 }
    if (this.#firstStepAt === undefined) this.#firstStepAt = clock.now()
    else this.#networkMs += waited.networkMs
    const isLimited = isLinkLimited(this.#networkMs, clock.now() - this.#firstStepAt)
    const slow = isLimited ? this.#slowLink() : undefined
    // One path cannot be compared, so among several sites the warning waits for a second one, but not for ever.
    const isEarly =
      slow?.partner !== undefined && this.#c.roster.sites.length > 1 && this.#networkMs < COMPARED_WITHIN_MS
    if (isLimited && !isEarly && !this.#hasWarned) {
      this.#hasWarned = true
      const { name, isMasked } = rulesOf(this.#run)
      const message = `This site mostly waits for the network${this.#describe(slow)}. ${linkRemedy(name, isMasked)}`
      warn(telemetry, 'link-limited', message)
    }
    return {
      ...(waited.sitesMs + waited.networkMs > 0 && { waited }),
      ...(slow && slow.site !== self && { limitedBy: slow.site }),
    }
  }

  #slowLink(): SlowLink | undefined {
    const measured = this.paths.slowLink(this.#c.isLive)
    const site = measured?.partner ? undefined : this.#c.delivery()?.limitedBy
    return site ? { site } : measured
  }

  #describe(slow: SlowLink | undefined): string {
    if (!slow) return ''
    const nameOf = (peer: PeerId): string => this.#c.roster.named(peer).name
    if (slow.partner) return `: the link between it and ${nameOf(slow.partner)} is the limit`
    if (slow.site !== this.#c.self) return `: ${nameOf(slow.site)}'s link is much slower than the others`
    return `: no other site's link stands out, so ${nameOf(slow.site)}'s own is the limit, or all are as slow`
  }
}
