import { median } from '../../core/math/median.ts'

// A sum hides a site only if enough others are in it, and if they weigh enough.

/** The smallest group of a secure sum. In a smaller one, whoever knows the sum knows too much about the others. */
export const LEAST_MEMBERS = 4

/** A weight stays within this factor of the median, or the mean would be one site's gradient. */
const WEIGHT_RANGE = 10

/**
 * The weights of an unmasked sum, relative to the median.
 * @param asked how much each member should count; 0 if like the others
 * @param largest returns the bound on the shares
 */
export function plainWeights(asked: readonly number[], largest = (_: number[]): number => Infinity): number[] {
  const usualShare = median(asked.filter(Boolean)) || 1
  const shares = asked.map(share => share || usualShare)
  const most = largest(shares)
  const raw = shares.map(share => Math.min(most, share))
  const usual = median(raw)
  return raw.map(each => Math.min(WEIGHT_RANGE, Math.max(1 / WEIGHT_RANGE, each / usual)))
}

/** The weights of a masked sum, which must also hide its largest site. */
export const boundedWeights = (asked: readonly number[]): number[] => plainWeights(asked, largestHidden)

/**
 * The largest share that a sum still hides. Each of the two largest sites can subtract itself from a sum, so the
 * remaining ones must hide the other. Independent gradients add up by their squares: at this share, the remaining sites
 * make a third of what is left.
 */
function largestHidden(shares: readonly number[]): number {
  const remaining = shares.toSorted((a, b) => b - a).slice(2)
  return Math.sqrt(2 * remaining.reduce((sum, share) => sum + share * share, 0)) || Infinity
}
