import { SMALL_SWARM } from './neighbours.ts'

/** Whether so many peers are shown as a distribution with its outliers, and not one by one. */
export const areMany = (peers: number): boolean => peers > SMALL_SWARM + 1

export const QUARTILE_TITLES = ['min', '25%', 'median', '75%', 'max'] as const
type Quartiles = readonly [min: number, lower: number, median: number, upper: number, max: number]

const BINS = 16
const BARS = ' ▁▂▃▄▅▆▇█'
/** An outlier lies beyond a quartile by so many interquartile ranges (Tukey's "far out"), and by this share of the median. */
const FAR = { ranges: 3, share: 0.25 }

/** Computes the minimum, the quartiles and the maximum of at least one value. */
export function quartilesOf(values: readonly number[]): Quartiles {
  const sorted = Float64Array.from(values).sort()
  const at = (share: number): number => sorted[Math.round(share * (sorted.length - 1))]!
  return [at(0), at(0.25), at(0.5), at(0.75), at(1)]
}

/** Counts the values in equal bins from the least to the greatest. */
export function histogramOf(values: readonly number[]): number[] {
  const min = Math.min(...values)
  const max = Math.max(...values)
  const bins = Array<number>(BINS).fill(0)
  for (const value of values) bins[Math.min(BINS - 1, Math.floor(BINS * ((value - min) / (max - min))) || 0)]!++
  return bins
}

/** Draws a histogram with one character for each bin. Only an empty bin is blank, so that a single outlier shows. */
export function histogramText(bins: readonly number[]): string {
  const most = Math.max(...bins)
  return bins.map(count => BARS[Math.ceil(((BARS.length - 1) * count) / most)]).join('')
}

/** The items whose values lie far above the others', the highest first. */
export function highOutliers<T>(items: readonly T[], value: (item: T) => number, share = FAR.share): T[] {
  const [, lower, median, upper] = quartilesOf(items.map(value))
  const fence = upper + Math.max(FAR.ranges * (upper - lower), share * Math.abs(median))
  return items.filter(item => value(item) > fence).sort((a, b) => value(b) - value(a))
}
