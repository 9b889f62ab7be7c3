import type { ReportedSite, RunReport } from '../../core/events/run-report.ts'
import { areMany, quartilesOf } from '../../core/mesh/spread.ts'
import { inlineSvg } from '../../experiment/figure/drawing.ts'
import { type ChartAxis, type Line, type LineChart, lineChart } from '../../experiment/figure/line-chart.ts'
import { element } from '../../experiment/figure/svg.ts'
import { byFinalLoss } from '../../run/records/report-overview.ts'

/** The most lines in one chart. More cannot be told apart. */
const LINES = 8

/** The ratio of losses beyond which the axis is logarithmic, because a linear one would hide the end of the run. */
const LOGARITHMIC = 20

/**
 * The smallest loss that an axis is scaled for. Losses are other sites' claims, and nearer to zero an axis would have
 * hundreds of decades, or no length.
 */
const FAINTEST = 1e-9
/** The number of sites with the highest loss that get a curve of their own in a report of many sites. */
const WORST = 3
const MEDIAN_POINTS = 32

const format = (value: number): string => String(Number(value.toPrecision(4)))
const lineOf = (label: string, index: number, curve: ReportedSite['curve']): Line => ({
  label,
  index,
  points: curve.map(([x, y]) => ({ x, y, low: y, high: y })),
})
const lastStepOf = (sites: readonly ReportedSite[]): number =>
  Math.max(1, ...sites.map(({ curve }) => Math.max(...curve.map(([step]) => step))))

/**
 * Draws the charts of the HTML report: each site's validation curve, or for many sites their distribution and the
 * worst.
 */
export function reportFigures({ sites }: RunReport): string[] {
  const drawn = sites.filter(({ curve }) => curve.length > 0)
  if (areMany(sites.length)) return [...lossDistribution(sites), ...(drawn.length > 0 ? [medianCurve(drawn)] : [])]
  return Array.from(Map.groupBy(drawn, (_, i) => Math.floor(i / LINES)).values(), group =>
    curves(
      group,
      group.map(({ name, curve }, index) => lineOf(name, index, curve)),
    ),
  )
}

function lossDistribution(sites: readonly ReportedSite[]): string[] {
  const measured = byFinalLoss(sites)
  const lines = (['after', 'before'] as const).flatMap((when, index) => {
    const losses = measured.flatMap(site => site[when]?.loss ?? []).sort((a, b) => a - b)
    return losses.length < 2
      ? []
      : lineOf(
          `${when} training`,
          index,
          losses.map((loss, i) => [(100 * i) / (losses.length - 1), loss]),
        )
  })
  const x: ChartAxis = { label: 'percentile of the sites', kind: 'linear', domain: [0, 100], format }
  return lines.length > 0 ? [figure({ title: 'Validation loss over the sites', x, lines })] : []
}

function medianCurve(sites: readonly ReportedSite[]): string {
  const last = lastStepOf(sites)
  const points = Array.from({ length: MEDIAN_POINTS + 1 }, (_, i) => (last * i) / MEDIAN_POINTS).flatMap(x => {
    const losses = sites.flatMap(({ curve }) => lossAt(curve, x) ?? [])
    const [, low, y, high] = quartilesOf(losses)
    return losses.length > 0 ? { x, y, low, high } : []
  })
  const worst = byFinalLoss(sites).slice(0, WORST)
  const lines = [
    { label: 'median', index: 0, points },
    ...worst.map(({ name, curve }, i) => lineOf(name, i + 1, curve)),
  ]
  // Among many sites, one restarts at almost every step, so only rollbacks and the worst sites' incidents are marked.
  const marked = sites.map(site =>
    worst.includes(site) ? site : { ...site, incidents: site.incidents?.filter(({ kind }) => kind === 'rollback') },
  )
  return curves(marked, lines, [
    'The band holds the middle half of the sites. The named sites have the highest final loss.',
  ])
}

/** Returns the loss at a step, interpolated since sites validate at different steps, or undefined outside the curve. */
function lossAt(curve: ReportedSite['curve'], step: number): number | undefined {
  const i = curve.findIndex(([at]) => at >= step)
  const from = curve[i - 1]
  const to = curve[i]
  if (to?.[0] === step) return to[1]
  return from && to && from[1] + ((to[1] - from[1]) * (step - from[0])) / (to[0] - from[0])
}

function curves(sites: RunReport['sites'], lines: readonly Line[], notes: string[] = []): string {
  const last = lastStepOf(sites)
  const x: ChartAxis = { label: 'step', kind: 'linear', domain: [0, last], format }
  return figure({ title: 'Validation loss during training', x, marks: marksOf(sites, last), lines, notes })
}

/**
 * Returns the chart's marks for incidents. Close ones of a kind are merged, because sites note the same incident at
 * slightly different steps.
 */
function marksOf(sites: RunReport['sites'], last: number): LineChart['marks'] {
  const all = sites.flatMap(({ incidents = [] }) => incidents).sort((a, b) => a.step - b.step)
  return all
    .filter((mark, i) => !all.slice(0, i).some(({ kind, step }) => kind === mark.kind && mark.step - step < last / 50))
    .map(({ kind, step }) => ({ x: Math.min(step, last), label: kind === 'rollback' ? 'rollback to here' : kind }))
}

function figure(content: Omit<LineChart, 'y'>): string {
  const losses = content.lines.flatMap(({ points }) => points.flatMap(({ low, high }) => [low, high]))
  const low = Math.min(...losses)
  const high = Math.max(...losses)
  const y: ChartAxis =
    low >= FAINTEST && high > LOGARITHMIC * low
      ? { label: 'loss, logarithmic', kind: 'log', domain: [low / 2, 2 * high], format }
      : { label: 'loss', kind: 'linear', domain: [Math.min(0, low), 1.05 * Math.max(FAINTEST, high)], format }
  const chart = { ...content, y }
  return element('figure', {}, inlineSvg(lineChart(chart, 800), 'wide'), inlineSvg(lineChart(chart, 360), 'narrow'))
}
