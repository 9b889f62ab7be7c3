import { median } from '../../core/math/median.ts'
import type { Contribution, SharedMoments } from '../../exchange/averager.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { trainsTogether } from '../../run/specification/sites.ts'
import { rulesOf } from '../member/rules.ts'
import type { Roster } from './roster.ts'
import { LARGEST_SHARE, type SitePlan } from './site-plan.ts'

/**
 * The least number of exchanges of each shard that a site begins over a run, if its link allows and it has as many
 * steps.
 */
const LEAST_EXCHANGES = 100

/**
 * The largest share of the way to its partner that a site moves in one exchange. Under a deadline, a fast site has to
 * follow a slow one almost all the way (docs/internals/decisions/unequal-sites.md).
 */
const FURTHEST = { paced: 0.5, deadline: 0.9 }

/**
 * Returns what the averager needs to know to weigh this site against others; undefined if sites do not train together.
 * @param progress is called only after the averager has been created
 */
export function contributionOf(
  run: RunSpecification,
  moments: SharedMoments,
  progress: () => { plan: SitePlan; roster: Roster },
): Contribution | undefined {
  if (!trainsTogether(run)) return undefined
  const plan = (): SitePlan => progress().plan
  const examplesOf = (peer: string): number | undefined => progress().roster.get(peer)?.report?.plan.examples
  return {
    weight: () => plan().weight,
    share: () => plan().share,
    ...(run.sites?.weights === 'examples' && {
      exampleWeights: others => exampleWeights([plan().examples, ...others.map(examplesOf)]),
    }),
    furthest: (run.time ?? run.tokens) === undefined ? FURTHEST.paced : FURTHEST.deadline,
    period: () => Math.max(1, Math.floor(plan().stepsPerRun / LEAST_EXCHANGES)),
    pacedSteps: () => (plan().pace.mode === 'paced' ? plan().stepsPerRun : undefined),
    hasLeft(peer) {
      const site = progress().roster.get(peer)
      return Boolean(site?.gone ?? site?.hasFinished)
    },
    // The hosts of a later stage or slice make as many steps as they get calls.
    hasEqualSteps: run.steps !== undefined && run.sites?.weights === 'equal' && !(run.stages ?? run.slices),
    get isCoordinated() {
      return plan().pace.mode !== 'free' || plan().pace.servesSites === true
    },
    get moments() {
      return plan().pace.sites === 'needed' || plan().pace.servesSites ? moments : 'none'
    },
  }
}

/**
 * Returns this site's weight by examples, and the mean of all sites' weights. A site of unknown size counts like the
 * median, and the largest is capped.
 * @param examples the number of examples of each site, this one first
 */
function exampleWeights(examples: readonly (number | undefined)[]): { own: number; mean: number } {
  const usual = median(examples.flatMap(count => count || [])) || 1
  const sizes = examples.map(count => count || usual)
  const [, second = Infinity] = sizes.toSorted((a, b) => b - a)
  const weights = sizes.map(size => Math.min(size, LARGEST_SHARE * second))
  return { own: weights[0]!, mean: weights.reduce((sum, weight) => sum + weight) / weights.length }
}

/** Whatever a site claims, its weight counts only within this factor of the median. */
const WEIGHT_RANGE = 16

/** Divides the weights by their median, within `WEIGHT_RANGE`. An unknown weight counts as the median. */
export function relativeWeights(weights: readonly (number | undefined)[]): number[] {
  const usual = median(weights.flatMap(weight => weight ?? []))
  return weights.map(weight =>
    weight === undefined ? 1 : Math.min(WEIGHT_RANGE, Math.max(1 / WEIGHT_RANGE, weight / usual)),
  )
}

/**
 * Returns this site's weight relative to the median site's, for the final mean and for the later stages of a split
 * model.
 */
export function finalWeight({ weight }: SitePlan, roster: Roster): number {
  return relativeWeights([weight, ...roster.followed().map(({ report }) => report?.plan.weight)])[0]!
}

/**
 * Returns this site's weight in the final mean under FedAvg. That mean holds the steps since the last averaging round,
 * and weighs them as such a round would. Other synchronous algorithms end without weights, and get undefined.
 */
export function lastAveragingRoundWeight(
  run: RunSpecification,
  { plan, roster }: { plan: SitePlan; roster: Roster },
): number | undefined {
  if (run.sites?.weights !== 'examples' || rulesOf(run).needsGradients) return undefined
  return exampleWeights([plan.examples, ...roster.withData.map(({ report }) => report?.plan.examples)]).own
}
