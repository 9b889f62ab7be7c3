import { addScaled } from '../../core/vectors/vector.ts'
import type { AggregationRule } from '../aggregation/aggregation-rule.ts'
import type { AveragerComponents } from '../averager.ts'
import type { View } from './view.ts'

/**
 * Wraps views so that their deltas pass through this peer's aggregation rule; without a rule, it leaves them as they
 * are. Both sides of a pair have the same delta and the same rule, so what one adds the other still subtracts. All
 * wrapped views share one buffer, so use one at a time.
 * @param longest the number of values in the longest view
 */
export function aggregatedViews(
  { parameters, aggregate }: Pick<AveragerComponents, 'parameters' | 'aggregate'>,
  longest: number,
): (view: View) => View {
  if (!aggregate) return view => view
  const buffer = parameters.allocate(longest)
  return view => ({
    ...view,
    apply: (delta, ...rest) => view.apply(aggregateDelta(aggregate, delta, buffer.subarray(0, delta.length)), ...rest),
  })
}

/** Half of what the rule makes of the whole difference. */
function aggregateDelta<Vector extends Float32Array>(aggregate: AggregationRule, delta: Vector, into: Vector): Vector {
  addScaled(delta, delta, 1)
  into.fill(0)
  aggregate(into, delta, 1 / 2)
  return into
}
