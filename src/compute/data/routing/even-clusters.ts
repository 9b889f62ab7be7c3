/** What each sequence costs in each cluster. */
type Costs = readonly Float64Array[]

/**
 * Assigns sequences to clusters of equal size: each goes where it costs least and there is room. The sequences that
 * another cluster would cost most choose first.
 */
export function assignEvenly(costs: Costs): number[] {
  const clusters = costs[0]?.length ?? 1
  const room = new Array<number>(clusters).fill(Math.ceil(costs.length / clusters))
  /** An extra cost for each cluster, which is infinite once it is full. */
  const closed = new Float64Array(clusters)
  const margins = Float64Array.from(costs, own => {
    const [best = 0, second = 0] = own.toSorted()
    return second - best
  })
  const assigned = new Array<number>(costs.length)
  for (const i of [...costs.keys()].sort((a, b) => margins[b]! - margins[a]!)) {
    const cluster = cheapest(costs[i]!, closed)
    assigned[i] = cluster
    if (--room[cluster]! === 0) closed[cluster] = Infinity
  }
  return assigned
}

/** How many times the handicaps are corrected, each time by less than before. */
const CORRECTIONS = 50
/** The first correction for a cluster that has everything, in nats. */
const STRENGTH = 20

/**
 * Handicaps with which each cluster is the cheapest for about as many sequences as any other, so that sequences can be assigned
 * one at a time.
 * @param stepsPerNat the unit of the costs and of the result, which are integers
 */
export function balance(costs: Costs, stepsPerNat: number): number[] {
  const clusters = costs[0]?.length ?? 1
  const handicaps = new Float64Array(clusters)
  for (let correction = 0; correction < CORRECTIONS; correction++) {
    const sizes = new Array<number>(clusters).fill(0)
    for (const own of costs) sizes[cheapest(own, handicaps)]!++
    const strength = STRENGTH * stepsPerNat * (1 - correction / CORRECTIONS)
    for (const [cluster, size] of sizes.entries()) {
      handicaps[cluster]! += strength * (size / costs.length - 1 / clusters)
    }
  }
  return Array.from(handicaps, Math.round)
}

function cheapest(costs: Float64Array, handicaps: Float64Array): number {
  let best = 0
  for (let i = 1; i < costs.length; i++) if (costs[i]! + handicaps[i]! < costs[best]! + handicaps[best]!) best = i
  return best
}
