import * as z from 'zod'
import { configurable, oneOf } from '../../core/settings/configurable.ts'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'

/**
 * Weighs a delta that was computed `staleness` local steps ago. It returns a weight in (0, 1], or undefined to refuse
 * it. Both sides of a pair use one weight, else the sum over the swarm would not be preserved.
 */
export interface StalenessPolicy {
  (staleness: number): number | undefined
  /**
   * The highest staleness at which a delta may be applied. Steps go on after it was weighed, so peers refuse what they
   * expect to pass the bound, and the trainer drops what passes it all the same. @default none
   */
  readonly bound?: number
}

export const isWithinBound = (policy: StalenessPolicy | undefined, staleness: number): boolean =>
  staleness <= (policy?.bound ?? Infinity)

/** The last step after which a delta may be applied whose values were read after `step`; undefined without a bound. */
export const latestStep = (policy: StalenessPolicy | undefined, step: number): number | undefined =>
  policy?.bound === undefined ? undefined : step + policy.bound

const FED_ASYNC = 'Xie et al. 2019, arXiv:1903.03934'

const none = configurable(
  settings(
    { description: 'Every delta counts in full, however late.', source: 'Lian et al. 2018, arXiv:1710.06952' },
    {},
  ),
  (): StalenessPolicy => () => 1,
)

/** The bound of stale synchronous parallel training (Ho et al. 2013, NeurIPS), but no peer waits for it to hold. */
const bounded = configurable(
  settings(
    { description: 'Applies no update that is staler than `bound`.' },
    {
      bound: count(1_000_000_000).default(100).register(keyDocumentation, {
        description: 'Maximum staleness of an update when it is applied, as reports show it.',
        unit: 'local steps',
      }),
    },
  ),
  ({ bound }) => upTo(bound, bound),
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
  // A delta is applied when the step under way ends.
  () => upTo(0, 1),
)

/** Counts a delta in full up to one staleness at which it is weighed, and another at which it is applied. */
function upTo(weighed: number, bound: number): StalenessPolicy {
  return Object.assign((staleness: number) => (staleness <= weighed ? 1 : undefined), { bound })
}

export const stalenessPolicy = oneOf('policy', { none, bounded, polynomial, hinge, drop }, 'none')

/** The setting `staleness` of the algorithms whose deltas may be late. */
export const staleness = () =>
  stalenessPolicy.settings.prefault({}).register(keyDocumentation, { description: 'How stale updates are handled.' })
