import type { RunReport } from '../../core/run-report.ts'
import { inlineSvg } from '../../experiment/figure/drawing.ts'
import { type LineChart, lineChart } from '../../experiment/figure/line-chart.ts'
import { element, escapeText } from '../../experiment/figure/svg.ts'
import { pageStyle } from '../../experiment/report/page-style.ts'
import { reportTable } from '../../peer/records/report-table.ts'
import { shareableReport } from '../../peer/report/build-report.ts'
import type { RunSpecification } from '../../peer/specification/schema.ts'
import { runFacts } from './run-facts.ts'

/** More lines in one chart cannot be told apart. */
const LINES = 8

/** Ratio of losses beyond which a linear axis would hide the end of the run. */
const LOGARITHMIC = 20

const LEGEND =
  "Each site measured the model before and after training, on validation data of its own. Share is its part of all sites' training steps. A lower loss is better."
const ANSWERS =
  'Exact match counts whole answers that the model reproduces. Token accuracy counts single tokens, so it can be high while most answers are wrong.'

const tag = (name: string, text: string, attributes = {}): string => element(name, attributes, escapeText(text))

/** One file without scripts or links. It is meant to be sent on, so it lacks numbers that this site withholds. */
export function reportPage(own: RunReport, specification: RunSpecification | undefined): string {
  const report = shareableReport(own)
  const { titles, rows, notes } = reportTable(report)
  const title = specification ? `Training report: ${specification.name}` : 'Training report'
  const row = ([name, ...cells]: readonly string[]): string =>
    element('tr', {}, tag('th', name!, { scope: 'row' }), ...cells.map(cell => tag('td', cell.replace(' -> ', ' → '))))
  const head = element('thead', {}, element('tr', {}, ...titles.map(each => tag('th', each, { scope: 'col' }))))
  const facts = [...(specification ? runFacts(specification) : []), ['Model SHA-256', report.model] as const]
  const body = [
    tag('h1', title),
    tag('p', titles.includes('token accuracy') ? `${LEGEND} ${ANSWERS}` : LEGEND, { class: 'faint' }),
    element('div', { class: 'scroll' }, element('table', {}, head, element('tbody', {}, '', ...rows.map(row)))),
    ...notes.map(note => tag('p', note)),
    ...figures(report),
    tag('h2', 'The run'),
    element('dl', {}, ...facts.map(([name, value]) => tag('dt', name) + tag('dd', value))),
  ]
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
${tag('title', title)}<style>${pageStyle}main{max-width:60rem}figure{margin-top:1.5rem}</style></head>
<body><main>${body.join('\n')}</main></body></html>
`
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
        low > 0 && high > LOGARITHMIC * low
          ? { label: 'loss, logarithmic', kind: 'log', domain: [low / 2, 2 * high], format }
          : { label: 'loss', kind: 'linear', domain: [Math.min(0, low), 1.05 * Math.max(0, high)], format },
      lines: group.map(({ name, curve }, index) => ({
        label: name,
        index,
        points: curve.map(([x, y]) => ({ x, y, low: y, high: y })),
      })),
    }
    return element('figure', {}, inlineSvg(lineChart(chart, 800), 'wide'), inlineSvg(lineChart(chart, 360), 'narrow'))
  })
}
