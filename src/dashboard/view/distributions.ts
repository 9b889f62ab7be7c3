import { areMany, highOutliers, histogramOf, quartilesOf } from '../../core/mesh/spread.ts'
import type { Distribution } from '../api/overview.ts'
import type { PeerState } from '../api/state.ts'

/** A peer with the time of its figures. */
export interface Sample {
  peer: PeerState
  time: number
  /** The number of the peer's partners. Null if only some of its exchanges are known. */
  partners: number | null
}

type Measure = [
  name: Distribution['measure'],
  of: (sample: Sample) => number | null,
  badness: (value: number) => number,
]

const MEASURES: readonly Measure[] = [
  ['loss', ({ peer }) => peer.loss, loss => loss],
  ['validationLoss', ({ peer }) => peer.validationLoss, loss => loss],
  // A peer that waits has no speed, and is not slow. One that has not begun is not behind.
  ['tokensPerSecond', ({ peer }) => peer.tokensPerSecond || null, speed => 1 / speed],
  ['step', ({ peer }) => peer.step || null, step => -step],
  ['consensusDistance', ({ peer }) => peer.consensusDistance, distance => distance],
  ['partners', ({ partners }) => partners, count => -count],
]

/** Peers are compared in groups of at least this size, which span at least this time. */
const COHORT = { peers: 16, ms: 10_000 }

/**
 * Returns each measure's distribution over the peers. Figures may be minutes old, so an outlier must also stand out
 * among the peers that were heard at about the same time. Pure.
 */
export function distributionsOf(samples: readonly Sample[]): Distribution[] {
  const byTime = samples.toSorted((a, b) => a.time - b.time || (a.peer.id < b.peer.id ? -1 : 1))
  return MEASURES.flatMap(([measure, of, badness]) => {
    const known = byTime.filter(sample => of(sample) !== null)
    if (known.length < 2) return []
    // Healthy machines differ: a slow one takes at least twice the median time.
    const share = measure === 'tokensPerSecond' ? 1 : undefined
    const worst = (group: readonly Sample[]): Sample[] => highOutliers(group, sample => badness(of(sample)!), share)
    const inCohort = new Set(areMany(known.length) ? cohortsOf(known).flatMap(worst) : [])
    const outliers = worst(known)
      .filter(sample => inCohort.has(sample))
      .map(sample => ({ id: sample.peer.id, name: sample.peer.name, value: of(sample)! }))
    const values = known.map(sample => of(sample)!)
    return { measure, count: known.length, quartiles: quartilesOf(values), bins: histogramOf(values), outliers }
  })
}

/**
 * Groups samples by time. A long gap ends even a small cohort: the few peers before it have nobody to be compared with.
 */
function cohortsOf(byTime: readonly Sample[]): Sample[][] {
  const cohorts: Sample[][] = []
  for (const [i, sample] of byTime.entries()) {
    const last = cohorts.at(-1) ?? []
    const msSince = (other: Sample | undefined): number => sample.time - (other?.time ?? -Infinity)
    const isFull = Math.min(last.length, byTime.length - i) >= COHORT.peers && msSince(last[0]) > COHORT.ms
    if (isFull || msSince(last.at(-1)) > 2 * COHORT.ms) cohorts.push([sample])
    else last.push(sample)
  }
  return cohorts
}
