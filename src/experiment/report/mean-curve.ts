import { mean } from 'd3-array'
import type { CellRecord, CellSample } from '../cell-record.ts'
import type { BandPoint } from '../figure/line-chart.ts'
import { type Point, valueAt } from '../statistics/series.ts'

type Pick = (sample: CellSample) => number

/** The points of a run's samples, without those that are not finite. */
export function curveOf(cell: CellRecord, x: Pick, y: Pick): Point[] {
  return thinned(cell.samples.map(sample => ({ x: x(sample), y: y(sample) })).filter(point => Number.isFinite(point.y)))
}

/** The most points of a curve. More than a figure can resolve would only enlarge the file. */
const MOST_POINTS = 400

function thinned(points: readonly Point[]): Point[] {
  const every = Math.ceil(points.length / MOST_POINTS)
  return points.filter((_, i) => i % every === 0 || i === points.length - 1)
}

/**
 * The mean over runs with the range from lowest to highest, only where all runs have a value. Runs end at different times and bytes,
 * and a mean over fewer and fewer of them would bend for that reason alone.
 */
export function meanCurve(series: readonly (readonly Point[])[]): BandPoint[] {
  const runs = series.filter(points => points.length > 0)
  if (runs.length === 0) return []
  const from = Math.max(...runs.map(points => points[0]!.x))
  const to = Math.min(...runs.map(points => points.at(-1)!.x))
  const own = runs[0]!.map(point => point.x).filter(x => x > from && x < to)
  return [...new Set([from, ...own, to])].flatMap(x => {
    const values = runs.map(points => valueAt(points, x)).filter(value => value !== undefined)
    if (values.length < runs.length) return []
    return [{ x, y: mean(values)!, low: Math.min(...values), high: Math.max(...values) }]
  })
}
