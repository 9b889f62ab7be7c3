import type { Drawing } from '../figure/drawing.ts'
import { type ForestPlot, forestPlot } from '../figure/forest-plot.ts'
import { formatCount, formatScientific } from '../figure/format.ts'
import { type LineChart, lineChart } from '../figure/line-chart.ts'
import { type RowChart, rowChart } from '../figure/row-chart.ts'
import { costToTarget, LOSS, measuredScore, plainScore, type Score, targetScoreOf } from '../score.ts'
import type { Analysis, GroupResult } from './analysis.ts'
import { hasRounds } from './arm-result.ts'
import { currencies, type RatioName } from './comparison.ts'
import { differenceFigure, ratioFigure, type ratioTitles } from './comparison-figures.ts'
import { conditionFigures } from './condition-figures.ts'
import { CONSENSUS, mixesAlone } from './consensus.ts'
import {
  consensusFigure,
  lossFigure,
  metricFigure,
  overAllSteps,
  overBytes,
  overImages,
  overRounds,
  overSteps,
  overTime,
  overTokens,
  sitesFigure,
  worstSiteFigure,
} from './curve-figures.ts'
import { idleFigure, stalenessFigure } from './exchange-figures.ts'
import { curveOf, meanCurve } from './mean-curve.ts'
import { lossUnit, onSet, type ReportSpecification, VIRTUAL } from './report-specification.ts'

/**
 * The axis's floor is low enough to show the slope beyond consensus, and above the rounding errors of exact averaging.
 */
const FLOOR = CONSENSUS / 1000

/** Remaining share of the consensus distance after each round, on a logarithmic axis. Undefined if there is nothing to draw. */
function mixingFigure({ arms }: GroupResult): LineChart | undefined {
  const lines = arms.flatMap(({ name: label, index, complete }) => {
    const curves = [...complete.values()].map(cell =>
      curveOf(
        cell,
        sample => sample.time,
        sample => Math.max(sample.relativeConsensusDistance, Number.MIN_VALUE),
      ),
    )
    const points = meanCurve(curves)
    return points.length > 0 ? [{ label, index, points }] : []
  })
  if (lines.length === 0) return undefined
  const points = lines.flatMap(line => line.points)
  const hasSpread = points.some(point => point.low < point.high)
  return {
    title: 'Consensus distance',
    x: { label: 'rounds', kind: 'linear', domain: [0, Math.max(...points.map(point => point.x))], format: formatCount },
    y: {
      label: 'Ξ/Ξ₀, Ξ = mean of ‖xᵢ − x̄‖² over peers (logarithmic)',
      kind: 'log',
      domain: [
        Math.max(FLOOR, Math.min(...points.map(point => point.low))),
        Math.max(...points.map(point => point.high)),
      ],
      format: formatScientific,
    },
    lines,
    rules: [{ y: CONSENSUS, label: 'consensus' }],
    notes: [
      hasSpread ? 'Line: mean over seeds. Bars: from the lowest to the highest seed.' : 'Line: one seed.',
      points.some(point => point.low < FLOOR) ? `Values below ${formatScientific(FLOOR)} are cut off.` : '',
    ].filter(note => note !== ''),
  }
}

/** A figure of the report, drawn at any width: for a page, a phone or a file. */
export interface Figure {
  /** An id that is unique in the figure's group, and part of its file's name, such as "loss-tokens". */
  readonly id: string
  /** The arm's name, if the figure shows the sites of a single arm. */
  readonly arm?: string
  readonly draw: (width: number) => Drawing
}

const ratioIds: Readonly<Record<keyof typeof ratioTitles, string>> = {
  timeToTarget: 'time-to-target',
  tokensToTarget: 'tokens-to-target',
  bytesToTarget: 'bytes-to-target',
  timeAtEqualTokens: 'time-for-tokens',
  bytesAtEqualTokens: 'bytes-for-tokens',
}

/** Curves, then comparisons, then staleness and idle time. Leaves out figures without data. */
export function groupFigures(group: GroupResult): Figure[] {
  const { specification } = group
  const { target, command, timeLabel = VIRTUAL } = specification
  const measured = measuredScore(specification)
  const targetIn = ({ name }: Score) => (name === targetScoreOf(specification).name ? target : undefined)
  const forests = (ids: readonly [string, ForestPlot | undefined][]) =>
    ids.flatMap(([id, plot]) => figure(id, plot, forestPlot))
  const lines = (id: string, chart: LineChart | undefined) => figure(id, chart, armsChart)
  const rows = (id: string, chart: RowChart | undefined) => figure(id, chart, rowChart)
  if (mixesAlone(group)) return lines('consensus-distance', mixingFigure(group))
  const losses = (id: string, over: typeof overSteps, of = group) => {
    const chart = lossFigure(of, over, targetIn(LOSS), command !== undefined)
    const label = onSet(
      specification,
      `validation loss${command ? ', mean over sites' : lossUnit(specification, ' (*)')}`,
    )
    return lines(id, chart && { ...chart, y: { ...chart.y, label } })
  }
  const costs = {
    tokens: specification.countsSteps ? overAllSteps : specification.countsImages ? overImages : overTokens,
    time: overTime(timeLabel),
    bytes: overBytes,
  }
  const inRounds = { ...group, arms: group.arms.filter(hasRounds) }
  const curves = (metric: Score, cost: string, over: typeof overSteps, of = group) => {
    const chart = metricFigure(of, over, metric, targetIn(metric))
    return lines(`metric-${metric.name}-${cost}`, chart && { ...chart, title: onSet(specification, chart.title) })
  }
  const metrics = group.metrics.flatMap(metric => [
    ...currencies.flatMap(cost => curves(metric, cost, costs[cost])),
    ...curves(metric, 'rounds', overRounds, inRounds),
    ...forests(
      (metric.name === measured.name ? currencies : []).map(cost => [
        `metric-${metric.name}-equal-${cost}`,
        differenceFigure(group, specification, cost, metric),
      ]),
    ),
  ])
  return [
    ...(command ? losses('loss-steps', overSteps) : []),
    ...currencies.flatMap(cost => losses(`loss-${cost}`, costs[cost])),
    ...losses('loss-rounds', overRounds, inRounds),
    ...metrics,
    ...lines('worst-site', worstSiteFigure(group, costs.tokens, plainScore(measured))),
    ...group.arms.flatMap(arm =>
      lines(`sites-${arm.name}`, sitesFigure(arm, costs.tokens, plainScore(measured))).map(each => ({
        ...each,
        arm: arm.name,
      })),
    ),
    ...lines('consensus-distance', consensusFigure(group, costs.tokens)),
    ...forests(currencies.map(currency => [`equal-${currency}`, differenceFigure(group, specification, currency)])),
    ...forests(
      (Object.keys(ratioIds) as RatioName[]).map(name => [ratioIds[name], ratioFigure(group, specification, name)]),
    ),
    ...rows('staleness', stalenessFigure(group)),
    ...rows('idle-share', idleFigure(group)),
  ]
}

/** The id of the figure that has the curves of what the experiment measures. */
export function mainFigureId(specification: ReportSpecification): string {
  const { name, currency } = measuredScore(specification)
  const { measure = specification.target === undefined ? '' : 'time to target' } = specification
  const cost = costToTarget(measure) ?? currency
  return measure.includes('consensus')
    ? 'consensus-distance'
    : `${name === LOSS.name ? name : `metric-${name}`}-${cost}`
}

/** Figures that compare the groups with each other. */
export function acrossFigures(analysis: Analysis): Figure[] {
  return conditionFigures(analysis).flatMap(([id, chart]) => figure(id, chart, armsChart))
}

/** Draws arms with error bars. Every arm has a spread, and their bands would hide each other's colours. */
const armsChart = (chart: LineChart, width: number): Drawing => lineChart({ ...chart, spread: 'bars' }, width)

function figure<T>(id: string, shown: T | undefined, draw: (shown: T, width: number) => Drawing): Figure[] {
  return shown === undefined ? [] : [{ id, draw: width => draw(shown, width) }]
}
