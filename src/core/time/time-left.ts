/** The number of intervals over which the speed is averaged. */
const RECENT = 32

/** Estimates the time of the remaining steps. It stands still during a wait, and expects only waits that have recurred. */
export class TimeLeft {
  readonly #intervals: { done: number; msPerRun: number }[] = []
  #openMs = 0

  /** Records that the share `done` of the run was made in `ms`. */
  add(ms: number, done: number): void {
    this.#openMs += ms
    if (done < 1e-9 || this.#openMs === 0) return
    if (this.#intervals.push({ done, msPerRun: this.#openMs / done }) > RECENT) this.#intervals.shift()
    this.#openMs = 0
  }

  /** Estimates the milliseconds that a share of the run takes; undefined before any progress. */
  of(share: number): number | undefined {
    const [slowest, next = slowest] = this.#intervals.toSorted((a, b) => b.msPerRun - a.msPerRun)
    if (!next) return undefined
    const ms = this.#intervals.reduce((sum, { done, msPerRun }) => sum + done * Math.min(msPerRun, next.msPerRun), 0)
    return (share * ms) / this.#intervals.reduce((sum, { done }) => sum + done, 0)
  }
}
