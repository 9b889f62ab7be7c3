import { isExactMatchTelling, type ReportedSite, type Score } from '../../core/events/run-report.ts'

/** A gain of so many standard errors is no chance. A score without a count is taken to have `examples`. */
const CHANCE = { errors: 2, examples: 100 }

interface Share {
  share: number
  count: number
}

/** Returns the score that users read in the report, from 0 to 1. The loss and the token accuracy are no such scores. */
function shareOf(score: Score, final: Score): Share | undefined {
  const { exactMatch, metrics, generated } = score
  const count = score.count ?? CHANCE.examples
  if (isExactMatchTelling(final)) return exactMatch === null ? undefined : { share: exactMatch, count }
  if (metrics.chrF !== undefined) return { share: metrics.chrF / 100, count: generated ?? count }
  return metrics.accuracy === undefined ? undefined : { share: metrics.accuracy, count }
}

/**
 * Whether a run has clearly improved the exact match, chrF or accuracy over all of its sites' validation examples. A
 * ruined model can still have a lower loss than its start, since it learns which tokens are frequent.
 */
export function hasClearGain(sites: readonly Pick<ReportedSite, 'before' | 'after'>[]): boolean {
  let [gain, variance] = [0, 0]
  for (const { before, after } of sites) {
    const [first, last] = before && after ? [shareOf(before, after), shareOf(after, after)] : []
    if (!first || !last) continue
    // No score between 0 and 1 varies more than right and wrong answers of the same mean do.
    const mean = (first.share + last.share) / 2
    gain += last.count * (last.share - first.share)
    variance += 2 * last.count * mean * (1 - mean)
  }
  return gain > CHANCE.errors * Math.sqrt(variance)
}
