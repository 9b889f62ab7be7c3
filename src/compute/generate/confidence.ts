/**
 * The probability that a larger model agrees with a smaller one's token, as a function of how clearly the smaller one
 * prefers that token. `calibrate` measures it. Kotte 2026, arXiv:2605.18796.
 */
export interface ConfidenceCurve {
  /**
   * Margins in ascending order. A margin is the difference between the log-probabilities of the smaller model's two
   * most probable tokens.
   */
  margins: readonly number[]
  /** For each margin, the share of such tokens that were the larger model's first choice too. It never falls. */
  agreement: readonly number[]
  /** Evenly spaced quantiles, from 0 to 1, of the least margin within an answer. */
  least: readonly number[]
}

/** Returns the probability that the larger model agrees with a token that has this margin. */
export function confidenceIn({ margins, agreement }: ConfidenceCurve, margin: number): number {
  return interpolated(margins, agreement, margin)
}

/** Returns the margin such that the given share of the answers has a token below it. */
export function marginFor(share: number, { least }: ConfidenceCurve): number {
  const shares = least.map((_, i) => i / (least.length - 1))
  return interpolated(shares, least, share)
}

/** Interpolates linearly between points at `x`. Beyond their ends, returns the first or last value. */
function interpolated(xs: readonly number[], ys: readonly number[], x: number): number {
  const next = xs.findIndex(each => each > x)
  if (next < 0) return ys.at(-1)!
  if (next === 0) return ys[0]!
  const [from, to] = [xs[next - 1]!, xs[next]!]
  return ys[next - 1]! + ((x - from) / (to - from)) * (ys[next]! - ys[next - 1]!)
}
