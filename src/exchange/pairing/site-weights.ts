type Weight = number | undefined

/**
 * How much of the way to a partner a site goes. The two shares are in inverse proportion to the weights, which
 * preserves the weighted sum, and no weight that a partner claims takes this one beyond `furthest`.
 */
export function shareOf(own: Weight, partner: Weight, furthest: number): number {
  if (own === undefined || partner === undefined) return 1 / 2
  return partner * Math.min(1 / (own + partner), furthest / Math.max(own, partner))
}

/** The larger of two sites' weights over the smaller. */
export const imbalanceOf = (own: Weight, partner: Weight): number =>
  own && partner ? Math.max(own / partner, partner / own) : 1
