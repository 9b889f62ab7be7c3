import type { Recorded } from '../../../core/events/telemetry.ts'
import { median } from '../../../core/math/median.ts'
import type { RecordSink } from '../../../run/records/recorder.ts'

/** The number of recent steps whose median time is used. */
const RECENT = 32

/** Measures from a peer's events how fast it computes its share of the model. */
export class ComputingSpeed implements RecordSink {
  #tokensPerStep = 0
  #stepMs: readonly number[] = []

  write(event: Recorded): void {
    if (event.type === 'trainer') this.#tokensPerStep = event.tokensPerStep
    else if (event.type === 'step') this.#stepMs = [...this.#stepMs, event.stepMs].slice(-RECENT)
  }

  /** The speed without the waits for other peers; null before the first steps. */
  get tokensPerSecond(): number | null {
    const ms = median(this.#stepMs)
    return ms > 0 && this.#tokensPerStep > 0 ? (1000 * this.#tokensPerStep) / ms : null
  }
}
