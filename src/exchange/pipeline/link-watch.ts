import type { Clock } from '../../core/clock.ts'
import type { StageHost } from '../../core/stage-host.ts'
import type { Telemetry } from '../../core/telemetry.ts'

/** By the run's `staleness`. */
export type Staleness = 'auto' | 0 | 1

/** The links' share of a pass's time from which steps become stale, and below which they flush again. */
const LIMITING = { begins: 1 / 3, ends: 1 / 5 }

/** Milliseconds from a stage to the next and back, below which a link is never the limit. A call on loopback takes a few. */
const LEAST_LINK_MS = 20

/** Steps of each measurement. The first one compiles graphs, and counts for nothing. */
const STEPS = [1, 1, 4, 16]

/** Passes whose fastest transfer tells the links' rate. */
const REMEMBERED = 16

interface LinkWatchComponents {
  clock: Pick<Clock, 'now' | 'sleep'>
  telemetry: Telemetry
  stage: Pick<StageHost, 'count' | 'pace'>
}

/** A micro-batch of the first stage, from sending its activations until their gradient was back. */
export interface TimedPass {
  /** This pass's share of its step. */
  share: number
  values: number
  /** Milliseconds on links, and within stages, computing or queued. */
  linkMs: number
  busyMs: number
  /** Milliseconds that opening its stream took, which is a round trip to the next stage. */
  openMs: number
}

/** Sets the first stage's pace from what its passes measure: whether steps flush, and how much must be in flight. */
export class LinkWatch {
  readonly #c: LinkWatchComponents
  readonly #isAuto: boolean
  #staleness: 0 | 1
  #measurements = 0
  #passes: TimedPass[] = []
  #since = 0
  readonly #msPerValue: number[] = []
  #nextDeparture = 0

  constructor(components: LinkWatchComponents, staleness: Staleness) {
    this.#c = components
    this.#isAuto = staleness === 'auto'
    this.#staleness = staleness === 'auto' ? 0 : staleness
    components.stage.pace?.({ staleness: this.#staleness, inFlight: 0 })
  }

  /**
   * Resolves when the pass before has had time to leave. Passes that leave together share every link and arrive together, so that all
   * other links and stages idle meanwhile.
   */
  async awaitDeparture(values: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#c
    if (this.#msPerValue.length === 0) return
    const ms = Math.max(0, this.#nextDeparture - clock.now())
    this.#nextDeparture = clock.now() + ms + values * Math.min(...this.#msPerValue)
    if (ms >= 1) await clock.sleep(ms, signal)
  }

  add(pass: TimedPass): void {
    // Each call takes two round trips and two transfers.
    const transferMs = Math.max(0, pass.linkMs / this.#c.stage.count / 2 - pass.openMs)
    if (this.#msPerValue.push(transferMs / pass.values) > REMEMBERED) this.#msPerValue.shift()
    const passes = this.#passes
    const total = (key: keyof TimedPass): number => passes.reduce((sum, each) => sum + each[key], 0)
    passes.push(pass)
    if (total('share') < (STEPS[this.#measurements] ?? STEPS.at(-1)!) - 1e-6) return
    const { clock, stage, telemetry } = this.#c
    const ms = Math.max(1, clock.now() - this.#since)
    this.#since = clock.now()
    this.#passes = []
    if (this.#measurements++ === 0) return
    // The first stage's own passes are not part of a call. Stages are cut to take about equal time.
    const busyMs = (total('busyMs') * stage.count) / (stage.count - 1)
    const linkShare = total('linkMs') / (total('linkMs') + busyMs) || 0
    const roundTripMs = passes.reduce((least, { linkMs }) => Math.min(least, linkMs), Infinity)
    if (this.#isAuto) {
      const isSlow = roundTripMs >= LEAST_LINK_MS * stage.count
      const staleness = isSlow && linkShare > (this.#staleness ? LIMITING.ends : LIMITING.begins) ? 1 : 0
      if (staleness !== this.#staleness || this.#measurements === 2)
        telemetry.record({ type: 'pipeline', staleness, linkShare, roundTripMs: Math.round(roundTripMs) })
      this.#staleness = staleness
    }
    // Twice the product of rate and round trip, so that it grows for as long as it is what limits the rate.
    stage.pace?.({ staleness: this.#staleness, inFlight: (2 * total('values') * roundTripMs) / ms })
  }
}
