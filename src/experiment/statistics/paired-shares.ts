import type { Estimate } from './estimate.ts'

/** The normal quantile of a two-sided 95% interval. */
const Z = 1.959963984540054
const HALVINGS = 60

/**
 * Estimates a difference of two shares that were measured on the same examples, with the 95% score interval of Tango,
 * Statistics in Medicine 17 (1998). Unlike Student's, it lies between -1 and 1, and has a width even if all examples agree.
 * @param differences for each example 1 if only the first side is right, -1 if only the second is, and else 0
 */
export function pairedShares(differences: readonly number[]): Estimate | undefined {
  const count = differences.length
  if (count === 0) return undefined
  const wins = differences.filter(each => each > 0).length
  const losses = differences.filter(each => each < 0).length
  const mean = (wins - losses) / count
  const isPlausible = (difference: number): boolean => {
    // The likeliest share of losses, given this difference, is the root of a quadratic equation.
    const b = (2 * count - wins + losses) * difference - wins - losses
    const c = -losses * difference * (1 - difference)
    const lost = (Math.sqrt(Math.max(0, b * b - 8 * count * c)) - b) / (4 * count)
    return count * (mean - difference) ** 2 <= Z ** 2 * (2 * lost + difference * (1 - difference))
  }
  const endTowards = (limit: number): number => {
    let [inside, outside] = [mean, limit]
    for (let i = 0; i < HALVINGS; i++) {
      const middle = (inside + outside) / 2
      if (isPlausible(middle)) inside = middle
      else outside = middle
    }
    return inside
  }
  return { count, mean, interval: count > 1 ? { low: endTowards(-1), high: endTowards(1) } : undefined }
}
