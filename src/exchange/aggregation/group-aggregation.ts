import * as z from 'zod'
import { keyDocumentation } from '../../core/settings/setting.ts'
import type { GroupRule } from './group-rule.ts'
import { centredClipping, krum, trimmedMean } from './robust-means.ts'

const rules = {
  'trimmed-mean': trimmedMean,
  'centred-clipping': centredClipping,
  krum,
} satisfies Record<string, GroupRule>

type Aggregation = 'mean' | keyof typeof rules

/** The setting `aggregation` of the algorithms that average in groups. */
export const groupAggregation = () =>
  z
    .enum(['mean', ...(Object.keys(rules) as (keyof typeof rules)[])])
    .default('mean')
    .register(keyDocumentation, {
      description: 'All rules but `mean` resist Byzantine peers.',
      source: 'Karimireddy et al. 2021, arXiv:2012.10333',
    })

/** The rule of that name; undefined for the mean. */
export const groupRule = (aggregation: Aggregation): GroupRule | undefined =>
  aggregation === 'mean' ? undefined : rules[aggregation]

/**
 * Refuses a robust rule together with a compressor. Such a rule needs all values of each member, and a compressor sends
 * only a few.
 */
export function requireWholeValues(
  { aggregation, compressor }: { aggregation: Aggregation; compressor?: string | undefined },
  context: z.RefinementCtx,
): void {
  if (aggregation === 'mean' || compressor === undefined || compressor === 'none') return
  const message = 'mean where `compressor` is given: the other rules need all values of each member'
  context.addIssue({ code: 'custom', path: ['aggregation'], message, params: { value: aggregation } })
}
