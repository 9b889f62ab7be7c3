import { random } from '../../core/math/random.ts'
import type { Clock } from '../../core/time/clock.ts'
import { churnSchedule } from '../../network/simulation/churn.ts'
import type { CellInit } from '../cells/run-cell.ts'
import type { Life, Lives } from '../processes/lives.ts'
import type { Settings } from '../specification/experiment.ts'
import { peerName } from '../specification/peer-names.ts'

/** The longest delay of a timer, in milliseconds. */
export const LONGEST_TIMER_MS = 2 ** 31 - 1

/** Whether a site was down at a date, in milliseconds since 1970. */
export type IsDown = (site: number, date: number) => boolean

/**
 * Kills and restarts real processes with the up and down times that the simulator draws from the same seed. A process
 * needs seconds to start, so the time for which a site is up counts from its first step.
 */
export class RealChurn implements Lives {
  readonly #clock: Clock
  /** For each site, the milliseconds for which it is up, down, up and so on. */
  readonly #spans: readonly number[][]
  /** When each site was killed, and when it made its next step. */
  readonly #absences: { site: number; from: number; until: number }[] = []
  /** The sites whose present process has made a step. */
  readonly #training = new Set<number>()
  /** Fires when the cell is interrupted, or when a site that came back would find nobody. */
  readonly #over: AbortSignal
  readonly #deserted = new AbortController()
  #hasAnyEnded = false

  constructor(clock: Clock, { peers, churn }: Settings, { seed, timeLimit }: CellInit, signal: AbortSignal) {
    const names = Array.from({ length: peers }, (_, site) => peerName(site))
    const stream = random(seed).fork('simulation').fork('churn')
    const events = churn ? churnSchedule(churn, names, 1000 * timeLimit, stream) : []
    this.#clock = clock
    this.#over = AbortSignal.any([signal, this.#deserted.signal])
    this.#spans = names.map(name =>
      events.filter(({ peer }) => peer === name).map(({ at }, i, own) => at - (own[i - 1]?.at ?? 0)),
    )
  }

  readonly isDown: IsDown = (site, date) =>
    this.#absences.some(absence => absence.site === site && absence.from <= date && date <= absence.until)

  async live<T>(site: number, run: (life: Life) => Promise<T>): Promise<T | undefined> {
    for (let life = 0; ; life++) {
      const [upMs = Infinity, downMs = Infinity] = this.#spans[site]!.slice(2 * life, 2 * life + 2)
      const ended = await this.#liveOnce(site, { isRestart: life > 0, upMs }, run)
      this.#hasAnyEnded ||= ended !== undefined
      if (this.#hasAnyEnded && this.#training.size === 0) this.#deserted.abort()
      if (ended) return ended.result
      if (!(await this.#passes(downMs, this.#over))) return undefined
    }
  }

  /** @returns undefined if the process was killed */
  async #liveOnce<T>(
    site: number,
    { isRestart, upMs }: { isRestart: boolean; upMs: number },
    run: (life: Life) => Promise<T>,
  ): Promise<{ result: T } | undefined> {
    const [death, ended] = [new AbortController(), new AbortController()]
    const killed = isRestart ? AbortSignal.any([death.signal, this.#deserted.signal]) : death.signal
    const onStep = (): void => {
      if (this.#training.has(site) || killed.aborted || ended.signal.aborted) return
      this.#training.add(site)
      const absence = this.#absences.findLast(each => each.site === site)
      if (absence) absence.until = this.#clock.date()
      void this.#passes(upMs, AbortSignal.any([ended.signal, this.#over])).then(isDue => {
        if (!isDue) return
        this.#absences.push({ site, from: this.#clock.date(), until: Infinity })
        death.abort()
      })
    }
    try {
      const result = await run({ isRestart, killed, onStep })
      return killed.aborted ? undefined : { result }
    } finally {
      ended.abort()
      this.#training.delete(site)
    }
  }

  /** Resolves with whether the time has passed before the signal fired. */
  #passes(ms: number, signal: AbortSignal): Promise<boolean> {
    return this.#clock.sleep(Math.min(ms, LONGEST_TIMER_MS), signal).then(
      () => true,
      () => false,
    )
  }
}
