import type { RunReport } from '../../core/events/run-report.ts'
import { element } from '../../experiment/figure/svg.ts'
import { shareableReport } from '../../peer/disclosure/disclosure.ts'
import { reportOverview } from '../../run/records/report-overview.ts'
import { overallText, type ReportTable, reportTable } from '../../run/records/report-table.ts'
import { shardNotes } from '../../run/records/result-text.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { armLegend } from '../compare/arm-comparison.ts'
import { pageTable, plainPage, prose, tag } from '../facts/plain-page.ts'
import { type AloneSection, caveatsOf, notComparedText } from '../facts/report-text.ts'
import { type RunTimes, runFacts } from '../facts/run-facts.ts'
import type { Statement } from '../facts/statement.ts'
import { formatDuration } from '../format.ts'
import { reportFigures } from './report-figures.ts'

const COLUMNS = new Map([
  ['share', "Share is a site's part of all training steps."],
  ['epsilon', 'Epsilon is what it has spent of differential privacy; smaller is more private.'],
  [
    'loss',
    'Each site measured the model before and after training, on validation data of its own. A lower loss is better.',
  ],
  ['exact match', 'Exact match counts whole answers that the model reproduces.'],
  ['chrF', 'chrF, from 0 to 100, is the overlap of generated answers with the reference answers.'],
  ['token accuracy', 'Token accuracy counts single tokens, so it can be high while most answers are wrong.'],
  ['late by', "Late by is how long a site's changes took to reach the shared model."],
  ['density', 'Density is the part of all values that one of its updates carried.'],
])

/** What only the site that writes the page knows. */
interface SiteFacts {
  self?: string | null | undefined
  partners?: string | undefined
  /** The averaging algorithms that have trained the run. */
  algorithms?: string | undefined
  times?: RunTimes | undefined
  arms?: AloneSection | undefined
  /** The demo's comparison with its lone peer. */
  demo?: string | undefined
  statement?: Statement | undefined
}

/**
 * Returns the page of `murmur report --html`: one file without scripts or links. It is meant to be sent on, so it lacks
 * the numbers that this site withholds.
 */
export function reportPage(
  own: RunReport,
  specification: RunSpecification | undefined,
  { times, arms, demo, statement, self, partners, algorithms }: SiteFacts = {},
): string {
  const report = shareableReport(own)
  const all = reportTable(report)
  const overview = reportOverview(report, self)
  const { titles, rows, notes } = overview?.notable ?? all
  const title = specification ? `Training report: ${specification.name}` : 'Training report'
  const facts = [
    ...(specification ? runFacts(specification, algorithms) : []),
    ['Model SHA-256', report.model] as const,
  ]
  const overall = overallText(report)
  const site = arms?.site ?? times?.site ?? 'this site'
  const verdict = arms ? `At ${site}: ${arms.advice}` : demo
  const notCompared = verdict ? undefined : notComparedText(report, specification)
  const faults = shardNotes(report.shards)
  const body = [
    ...[...faults, overall ?? [], verdict ?? []].flat().map(result => element('p', {}, prose('strong', result))),
    ...(times
      ? [tag('p', `Finished on ${new Date(times.ended).toUTCString()}, after ${formatDuration(times.ms)}.`)]
      : []),
    tag('p', titles.flatMap(each => COLUMNS.get(each) ?? []).join(' '), { class: 'faint' }),
    ...(overview ? [...distributionSection(overview.distribution), tag('h2', 'Sites that stand out')] : []),
    pageTable(titles, rows),
    ...[
      ...notes.filter(note => !faults.includes(note)),
      ...caveatsOf(report),
      ...(notCompared ? [notCompared] : []),
    ].map(note => prose('p', note)),
    ...(arms ? armSection(arms, site) : []),
    ...reportFigures(report),
    ...(partners ? [tag('h2', 'Topology'), prose('p', partners)] : []),
    ...(overview
      ? [
          tag('h2', 'All sites'),
          element('details', {}, tag('summary', `${all.rows.length} rows`), pageTable(all.titles, all.rows)),
        ]
      : []),
    ...(report.shards ? shardSection(report.shards) : []),
    tag('h2', 'The run'),
    factList(facts),
    ...(statement ? [tag('h2', statement.title), factList(statement.facts)] : []),
  ]
  return plainPage(
    title,
    body,
    'main{max-width:64rem}figure{margin-top:1.5rem}.distribution td:last-child{white-space:pre;font-family:monospace;color:var(--link)}',
  )
}

const factList = (facts: readonly (readonly [string, string])[]): string =>
  element('dl', {}, ...facts.map(([name, value]) => tag('dt', name) + prose('dd', value)))

const distributionSection = ({ titles, rows, notes }: ReportTable): string[] => [
  tag('h2', 'Distribution over the sites'),
  element('div', { class: 'distribution' }, pageTable(titles, rows)),
  ...notes.map(note => prose('p', note)),
]

const shardSection = (shards: NonNullable<RunReport['shards']>): string[] => [
  tag('h2', 'Shards'),
  pageTable(
    ['shard', 'host', 'version', 'steps', 'SHA-256'],
    shards.map(({ name, host, version, steps, hash }) => [
      name,
      host?.name ?? '',
      `${version}`,
      `${steps}`,
      hash?.slice(0, 16) ?? 'missing',
    ]),
  ),
]

const armSection = (arms: AloneSection, site: string): string[] => [
  tag('h2', `Did joining pay for ${site}?`),
  tag('p', armLegend(arms), { class: 'faint' }),
  ...arms.tables.flatMap(({ heading, titles, rows }) => [tag('p', heading), pageTable(titles, rows)]),
  ...arms.notes.map(note => prose('p', note)),
]
