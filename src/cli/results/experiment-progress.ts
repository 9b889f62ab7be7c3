import type { ExperimentProgress } from '../../experiment/recorded-cells.ts'
import { formatDuration, formatPercent } from '../../tasks/format.ts'
import { textWidth, truncate } from '../terminal/line.ts'

/** The greatest width of the progress bar, in columns. */
const LONGEST_BAR = 30
const LONGEST_NAME = 70

/** Milliseconds over which the speed is measured: other programs come and go. */
const RECENT_MS = 5 * 60_000
/** The share of the work that must be done before the time left is estimated. */
const FIRST_SHARE = 0.01

/** Estimates the time left of an experiment from the speed of the last minutes. */
export class TimeLeft {
  /** Recent samples of the clock, each with the share of the work that this invocation had done by then. */
  readonly #seen: { at: number; share: number }[] = []

  /** Records the progress, and returns the milliseconds left, or undefined while too little is done to know. */
  after({ done, reused }: Pick<ExperimentProgress, 'done' | 'reused'>, now: number): number | undefined {
    const share = done - reused
    const latest = this.#seen.at(-1)
    if (latest?.share === 0 && share === 0)
      latest.at = now // the speed without the startup
    else if (!latest || now - latest.at >= 1000) this.#seen.push({ at: now, share })
    while (this.#seen.length > 1 && this.#seen[1]!.at <= now - RECENT_MS) this.#seen.shift()
    const { at, share: before } = this.#seen[0]!
    return share >= FIRST_SHARE && share > before ? ((1 - done) * (now - at)) / (share - before) : undefined
  }
}

/** An experiment's progress as a function of the terminal's columns: one line in total and one per running cell. */
export function progressLines(
  { cells, finished, skipped, running, phase, done }: Omit<ExperimentProgress, 'reused'>,
  leftMs: number | undefined,
): (columns: number) => string[] {
  const facts = [
    `${finished} of ${cells}`,
    ...(skipped > 0 ? [`${skipped} reused`] : []),
    ...(leftMs === undefined || done >= 1 ? [] : [`${formatDuration(1000 * Math.ceil(leftMs / 1000))} left`]),
  ].join('  ')
  const title = phase === 'tuning' ? 'tuning' : 'cells '
  return columns => {
    const room = columns - textWidth(`${title}  ${facts}`) - 1
    const length = Math.max(0, Math.min(LONGEST_BAR, room))
    const filled = Math.round(length * Math.min(1, done))
    return [
      truncate(`${title} ${'█'.repeat(filled)}${'░'.repeat(length - filled)}  ${facts}`, columns),
      ...running.map(({ name, fraction }) =>
        truncate(`  ${formatPercent(fraction).padStart(4)}  ${truncate(name, LONGEST_NAME)}`, columns),
      ),
    ]
  }
}
