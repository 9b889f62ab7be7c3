import type { RunResult, Telemetry } from '../../core/events/telemetry.ts'

/** Holds how the run ended, in this session or before the checkpoint. */
export class RunOutcome {
  readonly #telemetry: Telemetry
  #result: RunResult | undefined

  constructor(telemetry: Telemetry, saved: RunResult | undefined) {
    this.#telemetry = telemetry
    this.#result = saved
  }

  get result(): RunResult | undefined {
    return this.#result
  }

  record(result: RunResult): void {
    this.#result = result
    this.#telemetry.record({ type: 'result', ...result })
  }
}
