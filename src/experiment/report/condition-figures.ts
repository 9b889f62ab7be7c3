import { durationUnit, formatCount, formatDuration, formatScientific, formatTick } from '../figure/format.ts'
import type { ChartAxis, Line, LineChart } from '../figure/line-chart.ts'
import type { Domain } from '../figure/scale.ts'
import { LOSS, type Score } from '../score.ts'
import type { Interval } from '../statistics/estimate.ts'
import type { Analysis, GroupResult } from './analysis.ts'
import { type ArmResult, censoredMedian, finalEstimate } from './arm-result.ts'
import { CONSENSUS, consensusOf, meanRounds, mixesAlone } from './consensus.ts'
import { ROUNDING } from './curve-figures.ts'
import { inUnit, lossUnit, onSet, VIRTUAL } from './report-specification.ts'
import { formatOf } from './table.ts'

/** A condition whose values are numbers and fit on an axis: 64, "10%", "5x". */
interface Scaled {
  readonly name: string
  readonly unit: string
  readonly groups: readonly (readonly [value: number, group: GroupResult])[]
}

interface Reading {
  readonly y: number
  readonly interval?: Interval | undefined
}

/** Final values against the only condition that varies, if its values are numbers: churn, peers. */
export function conditionFigures(analysis: Analysis): [id: string, chart: LineChart][] {
  const scaled = scaledCondition(analysis)
  if (!scaled) return []
  if (analysis.groups.every(mixesAlone)) {
    const drawn = chart(scaled, `Rounds until Ξ/Ξ₀ < ${formatScientific(CONSENSUS)}`, rounds, roundsAxis)
    return drawn ? [['rounds-to-consensus', drawn]] : []
  }
  const { baseline, timeLabel = VIRTUAL } = analysis.specification
  const longest = Math.max(...scaled.groups.flatMap(([, { arms }]) => arms.map(arm => timeToTarget(arm)?.y ?? 0)))
  const [length, unit] = durationUnit(longest)
  const nats = lossUnit(analysis.specification, ' (*)')
  const charts: [string, LineChart | undefined][] = [
    [
      'loss',
      chart(
        scaled,
        'Loss at the end',
        arm => arm.loss && { y: arm.loss.mean },
        linear(onSet(analysis.specification, `validation loss${nats}`)),
      ),
    ],
    [
      'difference',
      chart(
        scaled,
        `Loss minus that of ${baseline} at equal ${inUnit(analysis.specification, 'tokens')}`,
        differenceAtEqualTokens,
        linear(`difference${nats}`),
      ),
    ],
    [
      'consensus-distance',
      chart(scaled, 'Consensus distance at the end', consensus, {
        label: 'Ξ / ‖x̄‖² (logarithmic)',
        kind: 'log',
        format: formatScientific,
      }),
    ],
    [
      'time-to-target',
      chart(scaled, `To the target, ${timeLabel}`, timeToTarget, {
        label: `median over seeds (${unit}, logarithmic), where known`,
        kind: 'log',
        unit: length,
        format: seconds => formatCount(seconds / length),
        formatValue: formatDuration,
      }),
    ],
  ]
  for (const metric of analysis.groups[0]!.metrics) {
    const read = (arm: ArmResult): Reading | undefined => {
      const found = finalEstimate(arm, metric)
      return found && { y: found.mean }
    }
    charts.push([`metric-${metric.name}`, chart(scaled, `Final ${metric.name}`, read, linear(metric.name, metric))])
  }
  return charts.flatMap(([id, drawn]) => (drawn ? [[id, drawn] as [string, LineChart]] : []))
}

function linear(label: string, score: Score = LOSS): Omit<ChartAxis, 'domain'> {
  const { tick, value } = formatOf(score)
  return { label, kind: 'linear', format: tick, formatValue: value }
}

function differenceAtEqualTokens(arm: ArmResult, { comparisons }: GroupResult): Reading | undefined {
  const found = comparisons.find(comparison => comparison.arm === arm)?.differences.tokens.estimate
  return found && { y: found.mean, interval: found.interval }
}

function consensus({ relativeConsensusDistance: found }: ArmResult): Reading | undefined {
  return found && found.mean > ROUNDING ? { y: found.mean } : undefined
}

function timeToTarget({ toTarget }: ArmResult): Reading | undefined {
  const found = censoredMedian(toTarget.time.values())
  return found && !found.censored && found.value > 0 ? { y: found.value } : undefined
}

const roundsAxis: Omit<ChartAxis, 'domain'> = {
  label: 'rounds, mean over seeds (logarithmic), where known',
  kind: 'log',
  format: formatCount,
  formatValue: formatTick,
}

function rounds(arm: ArmResult): Reading | undefined {
  const found = meanRounds(consensusOf(arm))
  return found && !found.censored && found.value > 0 ? { y: found.value } : undefined
}

function scaledCondition({ varying, groups }: Analysis): Scaled | undefined {
  const [name, other] = varying
  if (name === undefined || other !== undefined) return undefined
  const parsed = groups.map(group => ({
    group,
    parts: /^(-?\d+(?:\.\d+)?)\s*(%|x|×)?$/.exec(String(group.conditions[name])),
  }))
  const units = new Set(parsed.map(({ parts }) => parts?.[2] ?? ''))
  if (units.size !== 1 || parsed.some(({ parts }) => !parts)) return undefined
  const placed = parsed.map(({ group, parts }): [number, GroupResult] => [Number(parts![1]), group])
  return { name, unit: [...units][0]!, groups: placed.toSorted(([a], [b]) => a - b) }
}

function chart(
  { name, unit, groups }: Scaled,
  title: string,
  read: (arm: ArmResult, group: GroupResult) => Reading | undefined,
  y: Omit<ChartAxis, 'domain'>,
): LineChart | undefined {
  const lines = (groups[0]?.[1].arms ?? []).flatMap(({ name: label, index }): Line[] => {
    const points = groups.flatMap(([x, group]) => {
      const reading = read(group.arms[index]!, group)
      if (!reading) return []
      const { low, high } = reading.interval ?? { low: reading.y, high: reading.y }
      return [{ x, y: reading.y, low, high }]
    })
    return points.length > 0 ? [{ label, index, points }] : []
  })
  const points = lines.flatMap(line => line.points)
  if (points.length === 0) return undefined
  const xs = groups.map(([x]) => x)
  const [low, high] = [Math.min(...points.map(point => point.low)), Math.max(...points.map(point => point.high))]
  const room = (high - low) * 0.05
  const domain: Domain = y.kind === 'log' ? [low / 1.2, high * 1.2] : [low - room, high + room]
  // Conditions such as the number of peers grow by factors.
  const kind = xs[0]! > 0 && xs.at(-1)! / xs[0]! >= 8 ? 'log' : 'linear'
  return {
    title: `${title} against ${name}`,
    x: { label: unit ? `${name} (${unit})` : name, kind, domain: [xs[0]!, xs.at(-1)!], format: formatCount },
    y: { ...y, domain },
    lines,
    notes: points.some(point => point.low < point.high)
      ? ['Line: mean over seeds. Bars: 95% interval of the mean.']
      : [],
  }
}
