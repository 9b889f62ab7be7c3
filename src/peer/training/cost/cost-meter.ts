import type { CostEvent, Telemetry } from '../../../core/events/telemetry.ts'
import { processorTime } from '../../../core/machine/processor-time.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { addCost, type CostTotals, noCost } from '../../../run/records/cost-totals.ts'
import { type EnergyInit, EnergyMeter } from './energy-meter.ts'

/** The milliseconds between two samples: far below the minutes in which a RAPL energy counter wraps around. */
const SAMPLE_MS = 5000

/** Measures the processor time and energy that this process spends on its tokens, between `start` and `stop`. */
export class CostMeter {
  /** The totals up to the latest sample. */
  totals: CostTotals = noCost
  readonly #clock: Clock
  readonly #init: EnergyInit
  #running: { energy: EnergyMeter; telemetry: Telemetry; stopped: AbortController } | undefined
  #interval = { began: 0, cpuMs: 0, tokens: 0, bytes: 0 }

  constructor(clock: Clock, init: EnergyInit) {
    this.#clock = clock
    this.#init = init
  }

  /**
   * Starts to measure, unless it is doing so already.
   * @param telemetry receives each sample as a `cost` event
   */
  start(telemetry: Telemetry): void {
    if (this.#running) return
    this.#running = { energy: new EnergyMeter(this.#init), telemetry, stopped: new AbortController() }
    this.#beginInterval()
    void this.#follow(this.#running.energy, this.#running.stopped.signal)
  }

  /** Takes a last sample and stops. Calling it again does nothing. */
  stop(): void {
    this.#sample()
    this.#running?.stopped.abort()
    this.#running = undefined
  }

  count({ tokens = 0, bytes = 0 }: Partial<Pick<CostEvent, 'tokens' | 'bytes'>>): void {
    this.#interval.tokens += tokens
    this.#interval.bytes += bytes
  }

  async #follow(energy: EnergyMeter, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await energy.pollGpu()
      // The sleep fails only when the meter is stopped, which ends the loop.
      await this.#clock.sleep(SAMPLE_MS, signal, { ref: false }).catch(() => {})
      if (!signal.aborted) this.#sample()
    }
  }

  #sample(): void {
    if (!this.#running) return
    const { began, cpuMs, tokens, bytes } = this.#interval
    this.#beginInterval()
    const cpuSeconds = (this.#interval.cpuMs - cpuMs) / 1000
    const energy = this.#running.energy.take((this.#interval.began - began) / 1000, cpuSeconds)
    const event: CostEvent = { type: 'cost', tokens, bytes, cpuSeconds, ...(energy && { energy }) }
    this.totals = addCost(this.totals, event)
    this.#running.telemetry.record(event)
  }

  #beginInterval(): void {
    this.#interval = { began: this.#clock.now(), cpuMs: processorTime().process, tokens: 0, bytes: 0 }
  }
}
