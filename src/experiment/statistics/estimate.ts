/**
 * P(|T| <= t) of Student's t with a whole number of degrees of freedom: the finite series of Abramowitz & Stegun,
 * Handbook of Mathematical Functions, 26.7.3 and 26.7.4. Exact up to rounding.
 */
function centralProbability(t: number, degrees: number): number {
  const angle = Math.atan(t / Math.sqrt(degrees))
  const square = Math.cos(angle) ** 2
  const odd = degrees % 2 === 1
  let term = odd ? Math.cos(angle) : 1
  let sum = degrees === 1 ? 0 : term
  for (let k = odd ? 3 : 2; k <= degrees - 2; k += 2) {
    term *= (square * (k - 1)) / k
    sum += term
  }
  return odd ? (2 / Math.PI) * (angle + Math.sin(angle) * sum) : Math.sin(angle) * sum
}

/**
 * Returns the t with P(|T| <= t) = `confidence`: half the width of a two-sided interval, in standard errors.
 * @param degrees the degrees of freedom, a whole number >= 1
 * @param confidence a probability in (0, 1)
 */
export function studentQuantile(degrees: number, confidence = 0.95): number {
  if (!Number.isSafeInteger(degrees) || degrees < 1)
    throw new RangeError(`Expected \`degrees\` to be an integer >= 1, got ${degrees}`)
  if (!(confidence > 0 && confidence < 1))
    throw new RangeError(`Expected \`confidence\` to be in (0, 1), got ${confidence}`)
  let high = 1
  while (centralProbability(high, degrees) < confidence) high *= 2
  let low = 0
  for (;;) {
    const middle = (low + high) / 2
    if (middle <= low || middle >= high) return middle
    if (centralProbability(middle, degrees) < confidence) low = middle
    else high = middle
  }
}

/** A mean over seeds with its confidence interval. */
export interface Estimate {
  /** Number of values, >= 1. */
  readonly count: number
  readonly mean: number
  /** 95% confidence interval by Student's t; undefined for a single value. */
  readonly interval: Interval | undefined
}

export interface Interval {
  readonly low: number
  readonly high: number
}

/** Estimates the mean of some values, which must all be finite. Returns undefined if there are none. */
export function estimate(values: readonly number[]): Estimate | undefined {
  const count = values.length
  if (count === 0) return undefined
  const mean = values.reduce((sum, value) => sum + value, 0) / count
  if (count === 1) return { count, mean, interval: undefined }
  const variance = values.reduce((sum, value) => sum + (value - mean) ** 2, 0) / (count - 1)
  const half = studentQuantile(count - 1) * Math.sqrt(variance / count)
  return { count, mean, interval: { low: mean - half, high: mean + half } }
}

/** Returns the median: for an even count the mean of the middle two, and undefined for none. Values may be infinite. */
export function median(values: readonly number[]): number | undefined {
  const sorted = values.toSorted((a, b) => a - b)
  const low = sorted[Math.floor((sorted.length - 1) / 2)]
  const high = sorted[Math.floor(sorted.length / 2)]
  return low === undefined || high === undefined ? undefined : low === high ? low : (low + high) / 2
}
