import prettyMilliseconds from 'pretty-ms'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import { answerNeeded } from '../../core/question.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { LinkPacing } from '../../exchange/averager.ts'
import { isLongWait } from '../../exchange/sparse/link-pace.ts'
import type { SitePlan } from '../sites/site-plan.ts'

/** The number of steps that must really have kept about the pace before it is told, since the first estimates are rough. */
const CONFIRMING_STEPS = 4

/**
 * The user is told of a pace that is slower by this factor than computing alone, or than the last one told, as when more
 * sites have joined. A wait of fewer milliseconds in all is not worth a line.
 */
const TOLD = { slower: 2, leastMs: 20_000 }

/** The share of the run after which no question is asked. By then nobody may be watching, and a stop would waste more. */
const ASKED_UNTIL = 0.2

interface PaceNoticeComponents {
  clock: Pick<Clock, 'now'>
  telemetry: Telemetry
  plan: Pick<SitePlan, 'done' | 'stepsPerRun'>
}

export interface PaceNoticeInit {
  /** Whether the peer stops with a question if the links would make the run very long. @default false */
  asksBeforeLongWait?: boolean | undefined
}

const duration = (ms: number): string => prettyMilliseconds(ms, { unitCount: 2, secondsDecimalDigits: 0 })

/** Tells the user how long a run will take whose steps wait for the links, and asks first if that is very long. */
export class PaceNotice {
  readonly #c: PaceNoticeComponents
  readonly #init: PaceNoticeInit
  /** The times at which the latest paced steps began. */
  readonly #stepsAt: number[] = []
  #toldStepMs = 0

  constructor(components: PaceNoticeComponents, init: PaceNoticeInit) {
    this.#c = components
    this.#init = init
  }

  /**
   * Call it before each step, with the pace if the links set it.
   * @throws MurmurError `ANSWER_NEEDED`
   */
  beforeStep(pacing: LinkPacing | undefined): void {
    const { clock, telemetry, plan } = this.#c
    if (!pacing) this.#stepsAt.length = 0
    if (!pacing || this.#stepsAt.push(clock.now()) <= CONFIRMING_STEPS) return
    const measuredMs = (clock.now() - this.#stepsAt.shift()!) / CONFIRMING_STEPS
    if (measuredMs < pacing.stepMs / 2) return
    const steps = (1 - plan.done) * plan.stepsPerRun
    const [totalMs, computeMs] = [steps * pacing.stepMs, steps * pacing.computeMs]
    const situation = `The run will take about ${duration(totalMs)} more, for ${duration(computeMs)} of computing: its steps wait until the sites' links have carried what they learn`
    if (this.#init.asksBeforeLongWait && plan.done < ASKED_UNTIL && isLongWait(totalMs, computeMs))
      throw answerNeeded({
        situation: `${situation}. A run with a deadline does not wait, but learns less from each site.`,
        question: 'Go on at this pace?',
        flag: '--wait-for-links',
      })
    if (pacing.stepMs <= TOLD.slower * Math.max(pacing.computeMs, this.#toldStepMs)) return
    if (totalMs - computeMs < TOLD.leastMs) return
    this.#toldStepMs = pacing.stepMs
    warn(telemetry, 'link-limited', `${situation}. To end sooner, train fewer parameters or set a deadline`)
  }
}
