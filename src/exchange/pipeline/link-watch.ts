import { sum } from 'd3-array'
import type { Telemetry } from '../../core/events/telemetry.ts'
import type { StageHost } from '../../core/model/shard-host.ts'
import type { Clock } from '../../core/time/clock.ts'

/**
 * The run's `staleness` setting. With 0 a step *flushes*: it waits until all its micro-batches are back. With 1 the
 * next step begins meanwhile, so gradients are one step stale. `auto` chooses by the links.
 */
export type Staleness = 'auto' | 0 | 1

/** The links' share of a pass's time from which steps become stale, and below which they flush again. */
const LIMITING = { begins: 1 / 3, ends: 1 / 5 }

/** The milliseconds from a stage to the next and back, below which a link is never the limit. Loopback takes a few. */
const LEAST_LINK_MS = 20

/** The number of steps that each measurement covers; the last repeats. The first compiles graphs, and is ignored. */
const STEPS = [1, 1, 4, 16]

/** The number of recent passes whose fastest transfer gives the links' rate. */
const REMEMBERED = 16

interface LinkWatchComponents {
  clock: Pick<Clock, 'now' | 'sleep'>
  telemetry: Telemetry
  stage: Pick<StageHost, 'count' | 'pace'>
}

/** The timing of one micro-batch at the first stage, from sending its activations until their gradient was back. */
export interface TimedPass {
  /** This pass's share of its step. */
  share: number
  /** The number of activations that were sent. */
  values: number
  /** The milliseconds spent on links. `busyMs` are those spent within stages, computing or queued. */
  linkMs: number
  busyMs: number
  /** The milliseconds that opening the pass's stream took, which is a round trip to the next stage. */
  openMs: number
}

/**
 * Paces the first stage under pipeline parallelism, from the timings of its micro-batches. It decides whether steps
 * flush or are one step stale, and how many activations must be in flight to fill the links.
 */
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
   * Resolves when the previous pass has had time to leave. Passes that leave together share every link and arrive
   * together, so that all other links and stages idle meanwhile.
   */
  async awaitDeparture(values: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#c
    if (this.#msPerValue.length === 0) return
    const ms = Math.max(0, this.#nextDeparture - clock.now())
    this.#nextDeparture = clock.now() + ms + values * Math.min(...this.#msPerValue)
    if (ms >= 1) await clock.sleep(ms, signal)
  }

  /** Records a finished pass, and updates the stage's pace whenever a measurement is complete. */
  add(pass: TimedPass): void {
    // Each call takes two round trips and two transfers.
    const transferMs = Math.max(0, pass.linkMs / this.#c.stage.count / 2 - pass.openMs)
    if (this.#msPerValue.push(transferMs / pass.values) > REMEMBERED) this.#msPerValue.shift()
    const passes = this.#passes
    const total = (key: keyof TimedPass): number => sum(passes, each => each[key])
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
    // The window is twice the product of rate and round trip, so that it grows for as long as it limits the rate.
    stage.pace?.({ staleness: this.#staleness, inFlight: (2 * total('values') * roundTripMs) / ms })
  }
}
