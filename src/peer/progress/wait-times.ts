import type { Account } from '../../core/events/account.ts'
import type { StepEvent, Waited } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import { PathSpeeds } from './path-speeds.ts'

/** Recent times are means over about so many milliseconds. */
const MEMORY_MS = 30_000

/** A site is idle once its latest step is this many milliseconds ago, and this many times as long as it took. */
const IDLE = { ms: 5000, times: 3 }

/** Milliseconds by what they went into, and the tokens of those steps. */
type Spent = Record<'wallMs' | 'stepMs' | 'tokens' | keyof Waited, number>

type Times = Pick<Account, 'seconds' | 'computing' | 'sites' | 'network' | 'speed' | 'isIdle' | 'isStalled'>

const nothing = (): Spent => ({ wallMs: 0, stepMs: 0, tokens: 0, sitesMs: 0, networkMs: 0 })

interface WaitComponents {
  clock: Pick<Clock, 'now'>
  /** Whether a wait for the network is under way, which `add` is told of only when it is over. */
  waitsForNetwork(): boolean
  /** Whether the site stands still in averaging rounds, of which `add` is also told afterwards. */
  hasAveragingRounds(): boolean
}

/** Collects where a site's time goes from its first step on: into steps, or into waiting for sites or for the network. */
export class WaitTimes {
  readonly paths = new PathSpeeds()
  readonly #c: WaitComponents
  /** The waits since the last step. */
  #waited: Waited = { sitesMs: 0, networkMs: 0 }
  readonly #recent = nothing()
  readonly #total = nothing()
  /** When time was last counted, and when the latest step ended. Both are unset before the first step. */
  #at: { counted: number; step: number } | undefined
  #steps = 0
  #latestStepMs = 0

  constructor(components: WaitComponents) {
    this.#c = components
  }

  /** @param isHoldUp false for the wait for an absent site, which says nothing about the speed of the present ones */
  add(cause: keyof Waited, ms: number, isHoldUp = true): void {
    this.#waited[cause] += ms
    if (isHoldUp) this.#count({ [cause]: ms })
    else this.skip()
  }

  /** Leaves out the time since the last step or wait, as after a pause. */
  skip(): void {
    if (this.#at) this.#at.counted = this.#c.clock.now()
  }

  /** Drops the recent waits, whose cause is gone. */
  forgetWaits(): void {
    Object.assign(this.#recent, { wallMs: this.#recent.stepMs, sitesMs: 0, networkMs: 0 })
  }

  /** Returns the waiting times for a step's event, and starts counting anew. Call it after each step. */
  take(): Pick<StepEvent, 'waited'> {
    const waited = this.#waited
    this.#waited = { sitesMs: 0, networkMs: 0 }
    return waited.sitesMs + waited.networkMs > 0 ? { waited } : {}
  }

  onStep(stepMs: number, tokens: number): void {
    const now = this.#c.clock.now()
    // The first step also compiles, so it counts only until there is a second one.
    if (++this.#steps === 2)
      for (const spent of [this.#recent, this.#total])
        Object.assign(spent, { wallMs: Math.max(0, spent.wallMs - spent.stepMs), stepMs: 0, tokens: 0 })
    this.#at = { counted: this.#at?.counted ?? now - stepMs, step: now }
    this.#latestStepMs = stepMs
    this.#count({ stepMs, tokens })
  }

  /** The times of about the last half minute; undefined before the first step. */
  recent(): Times | undefined {
    if (!this.#at) return undefined
    const now = this.#c.clock.now()
    const { wallMs, networkMs } = this.#recent
    const uncountedMs = now - this.#at.counted
    const roundMs = this.#c.hasAveragingRounds() ? Math.max(0, uncountedMs - IDLE.times * this.#latestStepMs) : 0
    const pendingMs = this.#c.waitsForNetwork() ? uncountedMs : roundMs
    const idleMs = Math.max(IDLE.ms, IDLE.times * this.#latestStepMs)
    const [isIdle, isStalled] = [now - this.#at.step > idleMs, uncountedMs > idleMs && pendingMs === 0]
    const times = this.#times({ ...this.#recent, wallMs: wallMs + pendingMs, networkMs: networkMs + pendingMs })
    const seconds = Math.round((this.#total.wallMs + pendingMs) / 1000)
    return { ...times, seconds, ...(isIdle && { isIdle }), ...(isStalled && { isStalled }) }
  }

  /** The times of the whole session; undefined without a step. */
  total(): Times | undefined {
    return this.#at && this.#times(this.#total)
  }

  #times({ wallMs, stepMs, tokens, sitesMs, networkMs }: Spent): Times {
    // The stages of a pipeline compute while they wait.
    const allMs = Math.max(wallMs, stepMs + sitesMs + networkMs) || 1
    return {
      seconds: Math.round(wallMs / 1000),
      computing: stepMs / allMs,
      sites: sitesMs / allMs,
      network: networkMs / allMs,
      speed: stepMs > 0 ? Number(((1000 * tokens) / stepMs).toPrecision(3)) : 0,
    }
  }

  #count(news: Partial<Spent>): void {
    if (!this.#at) return
    const now = this.#c.clock.now()
    const added: Spent = { ...nothing(), ...news, wallMs: now - this.#at.counted }
    const decay = Math.exp(-added.wallMs / MEMORY_MS)
    this.#at.counted = now
    for (const key of Object.keys(added) as (keyof Spent)[]) {
      this.#total[key] += added[key]
      this.#recent[key] = decay * this.#recent[key] + added[key]
    }
  }
}
