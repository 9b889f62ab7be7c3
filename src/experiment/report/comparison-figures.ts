import type { Currency } from '../cell-record.ts'
import type { ForestPlot, ForestRow } from '../figure/forest-plot.ts'
import {
  formatBytes,
  formatCount,
  formatDuration,
  formatInterval,
  formatScientific,
  formatTimes,
  NOTHING,
} from '../figure/format.ts'
import { LOSS, type Score } from '../score.ts'
import type { Estimate } from '../statistics/estimate.ts'
import type { Ratio } from '../statistics/ratio.ts'
import type { GroupResult, MetricResult } from './analysis.ts'
import { describeAbsence } from './arm-result.ts'
import { type Comparison, endedEarlier, type LossDifference, type RatioName } from './comparison.ts'
import { inUnit, lossUnit, type ReportSpecification } from './report-specification.ts'
import { formatOf, type ScoreFormat } from './table.ts'

const amounts: Readonly<Record<Currency, (value: number) => string>> = {
  tokens: value => `${formatCount(value)} tokens`,
  time: formatDuration,
  bytes: formatBytes,
}

/** Differences of the loss, or of a metric, to the baseline at equal cost. Undefined if nothing was compared. */
export function differenceFigure(
  group: GroupResult,
  specification: ReportSpecification,
  currency: Currency,
  metric?: MetricResult,
): ForestPlot | undefined {
  const { name, better, comparisons } = metric ?? { ...LOSS, comparisons: group.comparisons }
  const format = formatOf(metric ?? LOSS)
  const margin = metric ? undefined : specification.margin
  const ended = endedEarlier(group.arms, currency)
  const reach = ended ? `; ${ended}` : ', the largest amount that all arms of a seed reached'
  const used = comparisons.filter(({ differences }) => differences[currency].estimate)
  if (used.length === 0) return undefined
  const levels = used.map(({ differences }) => differences[currency].level!)
  return {
    title: `At equal ${inUnit(specification, currency)}: ${name} minus that of ${specification.baseline}`,
    label: `difference${metric ? format.unit && ` (${format.unit})` : lossUnit(specification, ' (*)')}; ${better === 'lower' ? 'left' : 'right'} is better`,
    kind: margin === undefined ? 'linear' : { symlog: margin },
    format: value => (value === 0 ? '0' : formatDifferenceTick(format.scale * value)),
    rules: [
      { x: 0, label: '0', solid: true },
      ...(margin === undefined ? [] : [{ x: margin, label: `margin +${margin}` }]),
    ],
    rows: comparisons.map(({ arm, differences }) => differenceRow(arm, differences[currency], format)),
    notes: [
      `Compared at ${inUnit(specification, amounts[currency](Math.max(...levels)))}${reach}. ${PAIRED}`,
      ...(margin === undefined ? [] : ['The axis is logarithmic beyond the margin.']),
    ],
  }
}

const PAIRED = 'Whiskers: 95% interval of the paired difference.'

function formatDifferenceTick(value: number): string {
  const size = Math.abs(value)
  return `${value < 0 ? '−' : '+'}${size < 1000 ? Number(size.toPrecision(3)) : formatScientific(size)}`
}

function differenceRow(arm: Comparison['arm'], difference: LossDifference, format: ScoreFormat): ForestRow {
  const { estimate } = difference
  return {
    label: arm.name,
    index: arm.index,
    mean: estimate?.mean,
    interval: estimate?.interval,
    text: estimate ? `${shortDifference(estimate, format)} ${difference.verdict ?? ''}`.trim() : describeAbsence(arm),
  }
}

/** Formats a difference as "+0.0021 ± 0.0031", since Student's interval is symmetric. */
function shortDifference({ mean, interval }: Estimate, { difference }: ScoreFormat): string {
  return `${difference(mean)}${interval ? ` ± ${difference(interval.high - mean).replace('+', '')}` : ''}`
}

/** Formats a difference as "+0.0021 [−0.0010, +0.0052]". */
export function describeDifference({ estimate }: LossDifference, score: Score = LOSS): string {
  if (!estimate) return NOTHING
  const { difference, unit } = formatOf(score)
  return [difference(estimate.mean), unit, formatInterval(estimate.interval, difference)].filter(Boolean).join(' ')
}

/** Words a verdict, as in "non-inferior" or "inconclusive (1 of 5 seeds unpaired)". */
export function describeVerdict({ estimate, unpaired, verdict }: LossDifference): string {
  const reasons = [
    estimate && !estimate.interval ? 'one seed' : '',
    estimate && unpaired.length > 0 ? `${unpaired.length} of ${unpaired.length + estimate.count} seeds unpaired` : '',
  ].filter(reason => reason !== '')
  const because = reasons.length > 0 ? ` (${reasons.join(', ')})` : ''
  return verdict ? `${verdict}${because}` : because.trim()
}

export const ratioTitles: Readonly<Record<RatioName, string>> = {
  timeToTarget: 'Times faster to the target',
  tokensToTarget: 'Times fewer tokens to the target',
  bytesToTarget: 'Times fewer bytes to the target',
  timeAtEqualTokens: 'Times faster through the same tokens',
  bytesAtEqualTokens: 'Times fewer bytes for the same tokens',
}

/** Ratios of the baseline to each arm. Undefined if none is known. */
export function ratioFigure(
  { comparisons }: GroupResult,
  specification: ReportSpecification,
  name: RatioName,
): ForestPlot | undefined {
  if (comparisons.every(({ ratios }) => ratios[name].kind === 'unknown')) return undefined
  const bounded = comparisons.some(({ ratios }) => ratios[name].kind.startsWith('at-'))
  return {
    title: `${inUnit(specification, ratioTitles[name])} than ${specification.baseline}`,
    label: 'ratio (logarithmic); right is better',
    kind: 'log',
    format: ratio => `${formatCount(ratio)}×`,
    rules: [{ x: 1, label: 'equal', solid: true }],
    rows: comparisons.map(({ arm, ratios }) => ratioRow(arm, ratios[name])),
    notes: [
      'Geometric mean of ratios paired by seed. Whiskers: 95% interval.',
      ...(bounded ? ['Arrows: runs ended before they reached the target, so the true ratio lies beyond.'] : []),
    ],
  }
}

function ratioRow(arm: Comparison['arm'], ratio: Ratio): ForestRow {
  return {
    label: arm.name,
    index: arm.index,
    text: ratio.kind === 'unknown' ? describeAbsence(arm) : describeRatio(ratio),
    mean: ratio.kind === 'unknown' ? undefined : ratio.mean,
    interval: ratio.kind === 'exact' ? ratio.interval : undefined,
    bound: ratio.kind === 'at-least' || ratio.kind === 'at-most' ? ratio.kind : undefined,
  }
}

/** Formats a ratio, as in "3.2× [2.9×, 3.5×]" or "≥ 2×". */
export function describeRatio(ratio: Ratio): string {
  switch (ratio.kind) {
    case 'unknown':
      return NOTHING
    case 'at-least':
      return `≥ ${formatTimes(ratio.mean)}`
    case 'at-most':
      return `≤ ${formatTimes(ratio.mean)}`
    case 'exact':
      return `${formatTimes(ratio.mean)} ${formatInterval(ratio.interval, formatTimes)}`.trim()
  }
}
