import type { RunReport, SiteScores } from '../../core/events/run-report.ts'
import { type CategoryName, maySend } from '../../core/mesh/disclosure-categories.ts'
import type { Concern, Reading, Vitals } from '../member/vitals.ts'
import type { GuaranteeSources } from './guarantee.ts'

const READINGS: Record<Reading['measure'], CategoryName> = {
  rate: 'setup',
  statistic: 'statistics',
  gradient: 'training',
  update: 'training',
  loss: 'training',
}

const CONCERNS: Record<Concern, CategoryName> = {
  skips: 'training',
  spike: 'training',
  answers: 'validation',
  overfitting: 'training',
  reload: 'decisions',
}

export interface DisclosureComponents extends GuaranteeSources {
  reportStore?: { readonly baseline: Pick<SiteScores, 'withheld'> | undefined } | undefined
}

export interface DisclosureInit {
  /** Whether other sites get this site's losses and metrics. @default as before a restart; else true, unless it protects its data */
  shareMetrics?: boolean | undefined
  /** Categories that this site does not send, whatever else would allow them. @default none */
  withholds?: readonly CategoryName[] | undefined
}

/**
 * Decides which categories of information this site may send, given differential privacy and its user's choice about
 * metrics. Ask at the time of sending, because a user's loop can turn private after it has joined.
 */
export class Disclosure {
  readonly #c: DisclosureComponents
  readonly #init: DisclosureInit
  readonly #isMasked: boolean

  /** @param isMasked whether the run has secure aggregation, which hides even the size of a site's gradient */
  constructor(components: DisclosureComponents, init: DisclosureInit, isMasked = false) {
    this.#isMasked = isMasked
    this.#c = components
    this.#init = init
  }

  get isPrivate(): boolean {
    const { privacy, trainer } = this.#c
    return Boolean(privacy ?? trainer.description.privacy ?? trainer.notes?.isPrivate)
  }

  get sharesMetrics(): boolean {
    return this.#init.shareMetrics ?? !(this.#c.reportStore?.baseline?.withheld || this.isPrivate)
  }

  allows(category: CategoryName): boolean {
    return maySend(category, this) && !this.#init.withholds?.includes(category)
  }

  /** Returns the vitals without the readings and concerns that this site may not send. */
  vitals(own: Vitals): Vitals {
    const concerns = own.concerns?.filter(concern => this.allows(CONCERNS[concern]))
    return {
      ...own,
      readings: own.readings.filter(
        ({ measure }) => this.allows(READINGS[measure]) && !(this.#isMasked && measure === 'gradient'),
      ),
      concerns: concerns?.length ? concerns : undefined,
    }
  }
}

/**
 * Returns a site's row of the report without what may not leave the site, in a message or in a file that is meant to be
 * passed on.
 */
export function shareable<T extends SiteScores>(own: T): T {
  const site = withSharedMetrics(own)
  const choices = { isPrivate: site.privacy !== undefined, sharesMetrics: !site.withheld }
  const incidents = site.incidents?.filter(({ kind }) => maySend(kind === 'spike' ? 'training' : 'validation', choices))
  return {
    ...site,
    ...(!maySend('validation', choices) && {
      before: null,
      after: null,
      curve: [],
      ...(site.criterion !== undefined && { criterion: undefined }),
      ...(site.best && { best: undefined }),
    }),
    ...(site.overfits && !maySend('training', choices) && { overfits: undefined }),
    ...(incidents && { incidents }),
    ...(site.logged && !maySend('training', choices) && { logged: undefined }),
  }
}

/** The names of a trainer's numbers may be those of its customers or data sets, so only the listed ones leave. */
function withSharedMetrics<T extends SiteScores>(site: T): T {
  const { sharedMetrics, before, after, logged } = site
  if (!sharedMetrics) return site
  const listed = <V>(all: Record<string, V>): Record<string, V> =>
    Object.fromEntries(Object.entries(all).filter(([name]) => sharedMetrics.includes(name)))
  return {
    ...site,
    sharedMetrics: undefined,
    before: before && { ...before, metrics: listed(before.metrics) },
    after: after && { ...after, metrics: listed(after.metrics) },
    logged: logged && listed(logged),
  }
}

export const shareableReport = (report: RunReport): RunReport => ({ ...report, sites: report.sites.map(shareable) })
