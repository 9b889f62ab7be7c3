import type { Contribution, SharedMoments } from '../../../exchange/averager.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { trainsTogether } from '../../../run/specification/sites.ts'
import type { SitePlan } from './site-plan.ts'

/** Exchanges of each shard that a site begins over a run, at least, if its link allows; but only one in so many steps. */
const EXCHANGES = { least: 50, steps: 2 }

/** Under a deadline a fast site has to follow a slow one almost all the way: docs/decisions/unequal-sites.md. */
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
