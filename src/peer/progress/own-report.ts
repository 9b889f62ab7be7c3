import type { SiteReport } from '../member/site-report.ts'

import type { Trackers } from './trackers.ts'

/** The fields of a report that higher floors supply. The others come from the trackers. */
type Told = Pick<SiteReport, 'start' | 'reloadedAt' | 'validation' | 'hasOffered' | 'finalShards' | 'result'> & {
  doneWithin: number
}

type OwnReportComponents = Pick<
  Trackers,
  | 'plan'
  | 'member'
  | 'reports'
  | 'policy'
  | 'common'
  | 'earlyEnd'
  | 'scaler'
  | 'comparison'
  | 'divergences'
  | 'waiting'
  | 'deliveries'
  | 'roster'
  | 'history'
  | 'agreement'
>

/** Composes the report that this site sends to the others. */
export class OwnReport {
  readonly #c: OwnReportComponents
  #told: Told = { doneWithin: 0 }
  #published = { done: 0, step: 0 }

  constructor(components: OwnReportComponents) {
    this.#c = components
  }

  get told(): Readonly<Told> {
    return this.#told
  }

  /** Puts these fields into all later reports, without sending one. */
  tell(news: Partial<Told>): void {
    this.#told = { ...this.#told, ...news }
  }

  publish(): void {
    const { plan, member, reports } = this.#c
    this.#published = { done: plan.done, step: member.progress.step }
    reports.publish()
  }

  build(): SiteReport {
    const { plan, member, policy, common, earlyEnd, scaler, comparison, divergences, waiting, deliveries, roster } =
      this.#c
    const { steps, examples, weight } = plan
    const onlyHere = Math.round(this.#c.history.onlyHere)
    const progress = !member.life.hasModel
      ? undefined
      : {
          step: member.progress.step,
          ...(onlyHere > 0 && { onlyHere }),
          ...policy.progress(),
          ...common.stepping,
        }
    const { start, reloadedAt, validation, hasOffered, finalShards, doneWithin, result } = this.#told
    const { stoppedAt, isOrdered } = earlyEnd
    // A large swarm's reports are frequent, and there a site probes only its neighbours.
    const unreachable = roster.isLarge ? [] : member.membership.unreachable().map(({ peer }) => peer)
    return {
      version: 1,
      plan: { steps, examples, weight },
      progress,
      start,
      gradientNorm: scaler.claim,
      vitals: comparison.vitals,
      classes: this.#c.agreement.classes,
      criterion: this.#c.agreement.criterion,
      validatesItself: this.#c.agreement.validatesItself || undefined,
      hasOffered,
      diverged: divergences.own,
      reloadedAt,
      validation: member.isLeftOut ? undefined : validation,
      stoppedAt,
      isOrdered,
      wait: waiting.value,
      delivery: deliveries.own,
      ...roster.absences(),
      ...(unreachable.length > 0 && { unreachable }),
      parts: member.hosting.versions?.claims(),
      finalShards,
      ...(roster.isLarge && { doneWithin }),
      result,
    }
  }

  /** Publishes the report if the site has come far enough since the last one. */
  onStep(step: number): void {
    const { plan, policy } = this.#c
    const since = { share: plan.done - this.#published.done, steps: step - this.#published.step }
    if (policy.isReportDue(since)) this.publish()
  }
}
