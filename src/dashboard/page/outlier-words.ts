import { count, quantity, whole } from '../../browser/format.ts'
import type { Distribution, Overview } from '../api/overview.ts'

export const MOST_NAMED = 3

export const MEASURES: Record<
  Distribution['measure'],
  [title: string, outlier: string, format: (value: number) => string]
> = {
  loss: ['Loss', 'high loss', quantity],
  validationLoss: ['Validation loss', 'high validation loss', quantity],
  tokensPerSecond: ['Speed', 'slow', count],
  step: ['Step', 'behind', whole],
  consensusDistance: ['Consensus', 'far apart', quantity],
  partners: ['Partners', 'isolated', whole],
}

/** Why each of the named outliers stands out, by id. */
export function outlierWords(overview: Overview | undefined): Map<string, string> {
  return new Map(
    overview?.distributions
      .toReversed()
      .flatMap(({ measure, outliers }) =>
        outliers.slice(0, MOST_NAMED).map(({ id }) => [id, MEASURES[measure][1]] as const),
      ),
  )
}
