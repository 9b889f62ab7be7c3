import type { Values } from './series.ts'

/** The horizontal axis has this many intervals, after each of which an earlier value has `smoothing` times its weight. */
const INTERVALS = 100

/**
 * Exponential moving average over distance on the axis, not over points: a curve looks the same at any resolution, and a value before a
 * pause hardly counts after it. At 0.9 it covers about a tenth of the axis. The first values are not drawn towards 0 (as in Adam's bias
 * correction). Unknown values stay unknown. Pure.
 */
export function smoothed(xs: readonly number[], values: Values, smoothing: number): Values {
  const range = (xs.at(-1) ?? 0) - (xs[0] ?? 0) || 1
  let sum = 0
  let weight = 0
  let before = xs[0] ?? 0
  return values.map((value, i) => {
    if (value === null || value === undefined) return value
    const kept = smoothing ** ((INTERVALS * (xs[i]! - before)) / range)
    before = xs[i]!
    sum = sum * kept + value
    weight = weight * kept + 1
    return sum / weight
  })
}
