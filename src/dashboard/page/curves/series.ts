import type { Curves } from '../../api/curves.ts'
import type { ChartAxis } from './chart-view.ts'

/** Values of a curve: undefined was not measured there, null is a pause over which no line is drawn. */
export type Values = readonly (number | null | undefined)[]

/** A run's buckets on a horizontal axis, some joined to one point. */
export interface Points {
  readonly xs: readonly number[]
  /** Means of a series over the buckets of each point. */
  of(values: readonly (number | null)[]): Values
}

/**
 * Joins buckets into about `most` points. A point spans a power of two, so that a growing run seldom changes its looks.
 * @param positions the buckets' positions, ascending
 */
export function pointsOf(curves: Curves, positions: readonly number[], most: number): Points {
  const range = (positions.at(-1) ?? 0) - (positions[0] ?? 0)
  const width = 2 ** Math.ceil(Math.log2(Math.max(1, range / most)))
  const groups: number[][] = []
  positions.forEach((x, i) => {
    const before = groups.at(-1)
    if (before && Math.floor(positions[before[0]!]! / width) === Math.floor(x / width)) before.push(i)
    else groups.push([i])
  })
  const pauses = groups.map(group => group.every(i => curves.swarm.peers[i] === 0))
  return {
    xs: groups.map(([first]) => positions[first!]!),
    of: values =>
      groups.map((group, point) => meanOf(group.map(i => values[i])) ?? (pauses[point] === true ? null : undefined)),
  }
}

function meanOf(values: Values): number | undefined {
  const known = values.filter(value => value !== null && value !== undefined)
  return known.length === 0 ? undefined : known.reduce((sum, value) => sum + value, 0) / known.length
}

/** Returns the buckets' positions on an axis. @param from the time that is position 0; by default the epoch */
export function positionsOf(curves: Curves, over: ChartAxis, from = 0): readonly number[] {
  if (over !== 'time') return curves[over]
  // The wait for other peers may be longer than the training: all of it becomes one point.
  const firstStep = curves.times[curves.steps.findIndex(step => step > 0)] ?? -Infinity
  return curves.times.map(time => Math.max(time, firstStep - curves.bucketMs) - from)
}

/** The last point at or before a position; the last of all without one. */
export function indexAt(xs: readonly number[], position: number | undefined): number {
  if (position === undefined) return xs.length - 1
  let low = 0
  let high = xs.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (xs[middle]! <= position) low = middle + 1
    else high = middle
  }
  return low - 1
}

/** The value at an index, or the latest before it that there is. */
export function lastUpTo(values: Values, index: number): number | null {
  for (let i = Math.min(index, values.length - 1); i >= 0; i--) {
    const value = values[i]
    if (value !== null && value !== undefined) return value
  }
  return null
}
