import type { RunReport } from '../../core/run-report.ts'
import { inlineSvg } from '../../experiment/figure/drawing.ts'
import { type LineChart, lineChart } from '../../experiment/figure/line-chart.ts'
import { element } from '../../experiment/figure/svg.ts'
import { shareableReport } from '../../peer/training/disclosure/disclosure.ts'
import { overallText, reportTable } from '../../run/records/report-table.ts'
import { shardNotes } from '../../run/records/result-text.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { ARM_LEGEND } from '../compare/arm-comparison.ts'
import { formatDuration } from '../format.ts'
import { pageTable, plainPage, tag } from './plain-page.ts'
import { type AloneSection, caveatsOf, notComparedText } from './report-text.ts'
import { runFacts } from './run-facts.ts'
import type { RunTimes } from './run-times.ts'
import type { Statement } from './statement.ts'

/** More lines in one chart cannot be told apart. */
const LINES = 8

/** Ratio of losses beyond which a linear axis would hide the end of the run. */
const LOGARITHMIC = 20

/** Losses are other sites' claims. Nearer to zero than this, an axis would have hundreds of decades, or no length. */
const FAINTEST = 1e-9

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
  ['delivered', "Delivered is the part of a site's change to the model that reached the shared model."],
  ['density', 'Density is the part of all values that one of its updates carried.'],
])

/** What only the site that writes the page knows. */
interface SiteFacts {
  times?: RunTimes | undefined
  arms?: AloneSection | undefined
  statement?: Statement | undefined
}

/** One file without scripts or links. It is meant to be sent on, so it lacks numbers that this site withholds. */
export function reportPage(
  own: RunReport,
  specification: RunSpecification | undefined,
  { times, arms, statement }: SiteFacts = {},
): string {
  const report = shareableReport(own)
  const { titles, rows, notes } = reportTable(report)
  const title = specification ? `Training report: ${specification.name}` : 'Training report'
  const facts = [...(specification ? runFacts(specification) : []), ['Model SHA-256', report.model] as const]
  const overall = overallText(report)
  const site = arms?.site ?? times?.site ?? 'this site'
  const verdict = arms ? `At ${site}: ${arms.advice}` : notComparedText(report, specification, '<run directory>')
  const faults = shardNotes(report.shards)
  const body = [
    ...(times
      ? [tag('p', `Finished on ${new Date(times.ended).toUTCString()}, after ${formatDuration(times.ms)}.`)]
      : []),
    ...faults.map(fault => element('p', {}, tag('strong', fault))),
    ...(verdict ? [element('p', {}, tag('strong', verdict))] : []),
    ...(overall ? [tag('p', overall)] : []),
    tag('p', titles.flatMap(each => COLUMNS.get(each) ?? []).join(' '), { class: 'faint' }),
    pageTable(titles, rows),
    ...[...notes.filter(note => !faults.includes(note)), ...caveatsOf(report)].map(note => tag('p', note)),
    ...(arms ? armSection(arms, site) : []),
    ...figures(report),
    ...(report.shards ? shardSection(report.shards) : []),
    tag('h2', 'The run'),
    factList(facts),
    ...(statement ? [tag('h2', statement.title), factList(statement.facts)] : []),
  ]
  return plainPage(title, body, 'main{max-width:64rem}figure{margin-top:1.5rem}')
}

const factList = (facts: readonly (readonly [string, string])[]): string =>
  element('dl', {}, ...facts.map(([name, value]) => tag('dt', name) + tag('dd', value)))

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
  tag('p', ARM_LEGEND, { class: 'faint' }),
  ...arms.tables.flatMap(({ heading, titles, rows }) => [tag('p', heading), pageTable(titles, rows)]),
  ...arms.notes.map(note => tag('p', note)),
]

/** Sites note one incident at slightly different steps. */
function marksOf(sites: RunReport['sites'], last: number): LineChart['marks'] {
  const all = sites.flatMap(({ incidents = [] }) => incidents).sort((a, b) => a.step - b.step)
  return all
    .filter((mark, i) => !all.slice(0, i).some(({ kind, step }) => kind === mark.kind && mark.step - step < last / 50))
    .map(({ kind, step }) => ({ x: Math.min(step, last), label: kind === 'rollback' ? 'rollback to here' : kind }))
}

function figures({ sites }: RunReport): string[] {
  const groups = Map.groupBy(
    sites.filter(({ curve }) => curve.length > 0),
    (_, i) => Math.floor(i / LINES),
  )
  return Array.from(groups.values(), group => {
    const points = group.flatMap(({ curve }) => curve)
    const [steps, losses] = [points.map(([step]) => step), points.map(([, loss]) => loss)]
    const [low, high] = [Math.min(...losses), Math.max(...losses)]
    const format = (value: number): string => String(Number(value.toPrecision(4)))
    const chart: LineChart = {
      title: 'Validation loss during training',
      x: { label: 'step', kind: 'linear', domain: [0, Math.max(1, ...steps)], format },
      y:
        low >= FAINTEST && high > LOGARITHMIC * low
          ? { label: 'loss, logarithmic', kind: 'log', domain: [low / 2, 2 * high], format }
          : { label: 'loss', kind: 'linear', domain: [Math.min(0, low), 1.05 * Math.max(FAINTEST, high)], format },
      marks: marksOf(group, Math.max(1, ...steps)),
      lines: group.map(({ name, curve }, index) => ({
        label: name,
        index,
        points: curve.map(([x, y]) => ({ x, y, low: y, high: y })),
      })),
    }
    return element('figure', {}, inlineSvg(lineChart(chart, 800), 'wide'), inlineSvg(lineChart(chart, 360), 'narrow'))
  })
}
