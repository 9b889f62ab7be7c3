import { bisector } from 'd3-array'

/** Points of a curve, `x` never falling. */
export interface Point {
  readonly x: number
  readonly y: number
}

/**
 * The curve at `x`, linear between its points; if several have that `x`, the last one. Undefined outside the curve and where it
 * is not finite.
 */
export function valueAt(series: readonly Point[], x: number): number | undefined {
  const next = firstBeyond(series, x)
  const before = series[next - 1]
  if (!before) return undefined
  if (before.x === x) return finite(before.y)
  const after = series[next]
  if (!after) return undefined
  return finite(before.y + ((after.y - before.y) * (x - before.x)) / (after.x - before.x))
}

/** Series may be long, and figures read many places. */
const firstBeyond = bisector((point: Point) => point.x).right

function finite(value: number): number | undefined {
  return Number.isFinite(value) ? value : undefined
}

/** The largest `x` that all series reach, up to which they can be compared. Undefined without series or with an empty one. */
export function commonReach(series: readonly (readonly Point[])[]): number | undefined {
  const ends = series.map(points => points.at(-1)?.x ?? Number.NaN)
  const reach = Math.min(...ends)
  return Number.isFinite(reach) ? reach : undefined
}
