import type { ReportedSite, RunReport, Score } from '../../core/events/run-report.ts'
import {
  areMany,
  highOutliers,
  histogramOf,
  histogramText,
  QUARTILE_TITLES,
  quartilesOf,
} from '../../core/mesh/spread.ts'
import { valueIn } from './criterion.ts'
import { MOST_METRICS } from './report-schema.ts'
import {
  decimal,
  decline,
  finePercent,
  METRICS,
  percent,
  type ReportTable,
  reportTable,
  showsExact,
} from './report-table.ts'
import { namesText } from './result-text.ts'

/** What stands in for the table of a report with many sites. */
export interface ReportOverview {
  /** A row for each measure. The last column is a histogram in block characters. */
  distribution: ReportTable
  /** The rows of the sites that stand out, with the reason, and the notes about all sites. */
  notable: ReportTable
}

/** The most rows for each reason to stand out. */
const MOST_ROWS = 3

type Measure = [title: string, of: (site: ReportedSite) => number | null | undefined, format: (value: number) => string]

/** Returns the sites that measured the report's own model, the highest loss first. */
export const byFinalLoss = (sites: readonly ReportedSite[]): ReportedSite[] =>
  sites
    .filter(({ after, otherModel }) => valueIn(after) !== undefined && !otherModel)
    .sort((a, b) => b.after!.loss! - a.after!.loss!)

const lossChange = ({ before, after, otherModel }: ReportedSite): number | null =>
  typeof before?.loss === 'number' && typeof after?.loss === 'number' && !otherModel ? after.loss - before.loss : null

/**
 * Summarizes a report with many sites. Returns undefined for a few sites, and for an event that holds only some.
 * @param self the id of the site that reads it
 */
export function reportOverview(
  report: RunReport & { omitted?: number },
  self?: string | null,
): ReportOverview | undefined {
  if (!areMany(report.sites.length) || report.omitted) return undefined
  return { distribution: distributionOf(report.sites), notable: notableOf(report, self) }
}

function distributionOf(sites: readonly ReportedSite[]): ReportTable {
  const both = (title: string, of: (score: Score) => number | null | undefined, format: Measure[2]): Measure[] => [
    [`${title} before`, ({ before }) => before && of(before), format],
    [`${title} after`, ({ after, otherModel }) => (after && !otherModel ? of(after) : null), format],
  ]
  const metrics = new Set(sites.flatMap(({ after }) => Object.keys(after?.metrics ?? {})))
  const measures: Measure[] = [
    ...both('loss', ({ loss }) => loss, decimal),
    ['change of loss', lossChange, decimal],
    ...(sites.some(showsExact) ? both('exact match', ({ exactMatch }) => exactMatch, percent) : []),
    ...[...metrics].slice(0, MOST_METRICS).flatMap(name => {
      const [title, format] = METRICS.get(name) ?? [name, decimal]
      return both(title, score => score.metrics[name], format)
    }),
    ['examples', ({ examples }) => examples, String],
    ['share', ({ share }) => share, finePercent],
    ['epsilon', ({ privacy }) => privacy?.epsilon, String],
    ['steps late', ({ delivery }) => delivery?.lateSteps, String],
  ]
  const rows = measures.flatMap(([title, of, format]) => {
    const values = sites.map(of).filter(value => typeof value === 'number')
    if (values.length === 0) return []
    return [[title, `${values.length}`, ...quartilesOf(values).map(format), histogramText(histogramOf(values))]]
  })
  const changes = sites.flatMap(site => lossChange(site) ?? [])
  const fell = `The loss fell at ${changes.filter(change => change < 0).length} of the ${changes.length} sites that measured both models.`
  return {
    titles: ['measure', 'sites', ...QUARTILE_TITLES, 'min to max'],
    rows,
    notes: changes.length > 0 ? [fell] : [],
  }
}

function notableOf(report: RunReport, self: string | null | undefined): ReportTable {
  const { sites } = report
  const ranked = byFinalLoss(sites)
  const outliers = highOutliers(ranked, ({ after }) => after!.loss!)
  const reasons = Object.entries({
    'this site': sites.filter(({ id }) => id === self),
    'highest loss': ranked,
    'got worse': ranked.filter(site => decline(site, report)).sort((a, b) => lossChange(b)! - lossChange(a)!),
    'data missing': sites.filter(({ missing }) => missing),
    'other model': sites.filter(({ otherModel }) => otherModel),
    'lowest loss': ranked.slice(-1),
  }).flatMap(([reason, some]) => some.slice(0, MOST_ROWS).map(site => ({ site, reason })))
  const { titles, rows, notes } = reportTable(report)
  return {
    titles: [...titles, 'listed as'],
    rows: Array.from(
      Map.groupBy(reasons, ({ site }) => site),
      ([site, all]) => [...rows[sites.indexOf(site)]!, all.map(({ reason }) => reason).join(', ')],
    ),
    notes: [
      ...(outliers.length > 0 ? [`The final loss is far above the other sites' at ${namesText(outliers)}.`] : []),
      ...notes,
    ],
  }
}

export const allSitesText = ({ sites }: RunReport): string =>
  `\`murmur report\` lists all ${sites.length} sites with --html or --json.`
