import * as z from 'zod'
import { configurable, oneOf } from '../../core/settings/configurable.ts'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'

/**
 * Weighs a delta that was computed `staleness` local steps ago. It returns a weight in (0, 1], or undefined to refuse
 * it. Both sides of a pair use one weight, else the sum over the swarm would not be preserved.
 */
export type StalenessPolicy = (staleness: number) => number | undefined

const FED_ASYNC = 'Xie et al. 2019, arXiv:1903.03934'

const none = configurable(
  settings(
    { description: 'Every delta counts in full, however late.', source: 'Lian et al. 2018, arXiv:1710.06952' },
    {},
  ),
  () => upTo(Infinity),
)

/** The bound of stale synchronous parallel training (Ho et al. 2013, NeurIPS), but no peer waits for it to hold. */
const bounded = configurable(
  settings(
    { description: 'Refuses an exchange that took too many steps.' },
    {
      bound: count(1_000_000_000).default(100).register(keyDocumentation, {
        description: 'Maximum staleness to accept.',
        unit: 'local steps',
      }),
    },
  ),
  ({ bound }) => upTo(bound),
)

const polynomial = configurable(
  settings(
    {
      description: 'Weighs a delta of staleness s by (1 + s)^-exponent, the same on both sides.',
      source: FED_ASYNC,
    },
    {
      exponent: z.number().gt(0).max(10).default(0.5).register(keyDocumentation, {
        description: 'How fast the weight falls with staleness.',
        source: FED_ASYNC,
      }),
    },
  ),
  ({ exponent }): StalenessPolicy =>
    staleness =>
      (1 + staleness) ** -exponent,
)

const hinge = configurable(
  settings(
    {
      description: 'Weighs a delta in full up to `bound`, and beyond by 1 / (1 + slope (s - bound)).',
      source: FED_ASYNC,
    },
    {
      bound: z.int().min(0).max(1_000_000_000).default(20).register(keyDocumentation, {
        description: 'Maximum staleness that gets full weight; the default is one period, not tuned.',
        unit: 'local steps',
      }),
      slope: z.number().gt(0).max(1000).default(0.1).register(keyDocumentation, {
        description: 'How fast the weight falls beyond; the default, not tuned, halves it in 10.',
        unit: 'per local step',
      }),
    },
  ),
  ({ bound, slope }): StalenessPolicy =>
    staleness =>
      1 / (1 + slope * Math.max(0, staleness - bound)),
)

/**
 * Drops every late delta, as synchronous training with backup workers does. This is `bounded` at its strictest, for
 * exchanges that are faster than steps.
 */
const drop = configurable(
  settings(
    {
      description: 'Refuses an exchange during which either peer finished a step.',
      source: 'Chen et al. 2016, arXiv:1604.00981',
    },
    {},
  ),
  () => upTo(0),
)

function upTo(bound: number): StalenessPolicy {
  return staleness => (staleness <= bound ? 1 : undefined)
}

export const stalenessPolicy = oneOf('policy', { none, bounded, polynomial, hinge, drop }, 'none')

/** The setting `staleness` of the algorithms whose deltas may be late. */
export const staleness = () =>
  stalenessPolicy.settings.prefault({}).register(keyDocumentation, { description: 'How stale updates are handled.' })
