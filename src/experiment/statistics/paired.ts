import { type Estimate, estimate } from './estimate.ts'

/** Values by seed. A seed without a value, such as one whose run failed, has no entry. */
export type BySeed = ReadonlyMap<number, number>

export interface PairedDifference {
  /** The estimate of `value - baseline` over the seeds that have both; undefined if none has. */
  readonly estimate: Estimate | undefined
  /** Seeds without a value on one side or both, which the estimate leaves out. */
  readonly unpaired: readonly number[]
}

/** Differences seed by seed: effects of the seed, such as the order of the data, cancel out. */
export function pairedDifference(values: BySeed, baseline: BySeed, seeds: readonly number[]): PairedDifference {
  const differences: number[] = []
  const unpaired: number[] = []
  for (const seed of seeds) {
    const difference = (values.get(seed) ?? Number.NaN) - (baseline.get(seed) ?? Number.NaN)
    if (Number.isFinite(difference)) differences.push(difference)
    else unpaired.push(seed)
  }
  return { estimate: estimate(differences), unpaired }
}

/** The result of a test for non-inferiority. `inconclusive` means that these seeds do not decide. */
export type Verdict = 'non-inferior' | 'inferior' | 'inconclusive'

/**
 * Non-inferior: the whole 95% interval of the difference lies below the margin; inferior: the whole of it lies above.
 * A seed that is missing on either side rules out non-inferiority, because failed runs are rarely the best ones.
 * @param margin a positive margin in the difference's unit, which was declared before the runs
 */
export function verdict({ estimate, unpaired }: PairedDifference, margin: number): Verdict {
  if (!estimate?.interval) return 'inconclusive'
  if (estimate.interval.low > margin) return 'inferior'
  return estimate.interval.high < margin && unpaired.length === 0 ? 'non-inferior' : 'inconclusive'
}
