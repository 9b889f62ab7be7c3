import { median } from '../../../core/median.ts'
import type { Contribution, SharedMoments } from '../../../exchange/averager.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { trainsTogether } from '../../../run/specification/sites.ts'
import type { Roster } from './roster.ts'
import type { SitePlan } from './site-plan.ts'

/** Exchanges of each shard that a site begins over a run, at least, if its link allows; but only one in so many steps. */
const EXCHANGES = { least: 50, steps: 2 }

/** Under a deadline a fast site has to follow a slow one almost all the way: docs/internals/decisions/unequal-sites.md. */
const FURTHEST = { paced: 0.5, deadline: 0.9 }

/** @param plan is asked only after the averager was created */
export function contributionOf(
  run: RunSpecification,
  moments: SharedMoments,
  plan: () => SitePlan,
): Contribution | undefined {
  if (!trainsTogether(run)) return undefined
  return {
    weight: () => plan().weight,
    share: () => plan().share,
    furthest: (run.time ?? run.tokens) === undefined ? FURTHEST.paced : FURTHEST.deadline,
    period: () => Math.max(EXCHANGES.steps, Math.floor(plan().stepsPerRun / EXCHANGES.least)),
    hasEqualSteps: run.steps !== undefined && run.sites?.weights === 'equal',
    get isCoordinated() {
      return plan().pace.mode !== 'free'
    },
    get moments() {
      return plan().pace.sites === 'needed' ? moments : 'none'
    },
  }
}

/** In the final mean, a site's weight is within this factor of the median. */
const WEIGHT_RANGE = 16

/** A site's weight in the final mean of a run with weights. */
export function finalWeight({ weight: own }: SitePlan, roster: Roster): number {
  if (own === undefined) return 1
  const usual = median([own, ...roster.followed().flatMap(({ report }) => report?.plan.weight ?? [])])
  return Math.min(WEIGHT_RANGE, Math.max(1 / WEIGHT_RANGE, own / usual))
}
