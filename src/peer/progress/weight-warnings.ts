import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { trainsTogether } from '../../run/specification/sites.ts'
import { rulesOf } from '../member/rules.ts'
import type { Roster } from '../sites/roster.ts'
import { LARGEST_SHARE, type SitePlan } from '../sites/site-plan.ts'

interface WeightComponents {
  telemetry: Telemetry
  plan: SitePlan
  roster: Roster
}

/** Warns when sites do not count in the model as much as the run's settings suggest. */
export class WeightWarnings {
  readonly #c: WeightComponents
  readonly #run: RunSpecification
  #hasNamedLargest = false
  #hasAskedForSteps = false

  constructor(components: WeightComponents, run: RunSpecification) {
    this.#c = components
    this.#run = run
  }

  /** @param isSynchronous whether the averaging algorithm has barriers, which give all sites the same steps */
  onJoined(isSynchronous: boolean): void {
    const { telemetry, plan } = this.#c
    if (this.#run.sites?.weights === 'examples' && plan.examples === undefined && !plan.pace.servesSites)
      warn(
        telemetry,
        'weight-unknown',
        'This run weighs sites by their examples: pass examples= to start() or join(), or this site weighs as much as each partner',
      )
    const { name, weighsSites } = rulesOf(this.#run)
    if (plan.pace.sites === 'needed' && plan.pace.mode === 'deadline' && !isSynchronous && !weighsSites)
      warn(
        telemetry,
        'weight-unused',
        `${name} averaging cannot weigh sites, so faster sites count more: use pairwise averaging, or --steps`,
      )
  }

  /** Warns a user's loop without a known end that it runs ahead of the sites that keep pace. */
  checkPlans(): void {
    const { telemetry, plan, roster } = this.#c
    if (this.#hasAskedForSteps || plan.pace.mode !== 'free' || !plan.isOwnLoop || !trainsTogether(this.#run)) return
    const paced = roster.sites.find(({ report }) => report?.plan.steps !== undefined)
    if (!paced) return
    this.#hasAskedForSteps = true
    warn(
      telemetry,
      'plan-unknown',
      `${roster.named(paced.peer).name} keeps pace with the other sites, but this loop cannot: pass total_steps= to start() or join(), or the model may forget the sites that finish first`,
    )
  }

  /**
   * Warns once if one site has far more examples than the next. Nobody can verify a size, and a true one of this kind
   * harms the small sites as much as a false one.
   */
  checkSizes(): void {
    if (this.#hasNamedLargest || this.#run.sites?.weights !== 'examples') return
    const { telemetry, plan, roster } = this.#c
    const [largest, next] = [
      { peer: undefined, examples: plan.examples ?? 0 },
      ...roster.withData.map(({ peer, report }) => ({ peer, examples: report?.plan.examples ?? 0 })),
    ].sort((a, b) => b.examples - a.examples)
    if (!largest || !next?.examples || largest.examples <= LARGEST_SHARE * next.examples) return
    this.#hasNamedLargest = true
    const who = largest.peer === undefined ? 'This site' : roster.named(largest.peer).name
    warn(
      telemetry,
      'weight-dominant',
      `${who} reports ${largest.examples} examples, and the next largest site ${next.examples}. Its weight is capped at ${LARGEST_SHARE} times that site's, but the model may still learn little from the others. With sites.weights=equal, every site counts the same`,
    )
  }
}
