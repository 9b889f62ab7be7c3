import { clock, stopwatch, whole } from '../../../browser/format.ts'
import type { ChartAxis } from './chart-view.ts'
import { timeLabels, timeSteps, timeTicks } from './time-axis.ts'

/** Ticks and labels of a horizontal axis. */
export interface HorizontalAxis {
  /** Distances between two ticks to choose from. */
  readonly steps: readonly number[]
  ticks(from: number, to: number, step: number): number[]
  labels(ticks: readonly number[], step: number): string[]
  /** Formats a single position in full. */
  format(x: number): string
}

const clockAxis: HorizontalAxis = { steps: timeSteps, ticks: timeTicks, labels: timeLabels, format: clock }

const elapsedAxis: HorizontalAxis = {
  steps: timeSteps,
  ticks: multiples,
  labels: ticks => ticks.map(stopwatch),
  format: stopwatch,
}

const countAxis = (unit: string): HorizontalAxis => ({
  steps: [...Array(15).keys()].flatMap(power => [1, 2, 5].map(n => n * 10 ** power)),
  ticks: multiples,
  labels: ticks => ticks.map(short),
  format: x => `${unit} ${whole(x)}`,
})

/**
 * Chooses the horizontal axis. Several runs began at different times, so they are compared from their beginnings on.
 */
export function horizontalAxis(over: ChartAxis, fromBeginning = false, unit = 'token'): HorizontalAxis {
  if (over === 'time') return fromBeginning ? elapsedAxis : clockAxis
  return countAxis(over === 'steps' ? 'step' : unit)
}

function multiples(from: number, to: number, step: number): number[] {
  const first = Math.ceil(from / step)
  return Array.from({ length: Math.max(0, Math.floor(to / step) - first + 1) }, (_, i) => (first + i) * step)
}

/** Abbreviates a tick's value, as in 800, 1.5k or 20M. */
function short(value: number): string {
  const [scale, unit] = value >= 1e9 ? [1e9, 'G'] : value >= 1e6 ? [1e6, 'M'] : value >= 1e3 ? [1e3, 'k'] : [1, '']
  return `${Number((value / scale).toPrecision(4))}${unit}`
}
