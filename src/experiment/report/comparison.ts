import type { CellRecord, CellSample, Currency } from '../cell-record.ts'
import { LOSS, type Score, samplesFor, scoreIn } from '../score.ts'
import { median } from '../statistics/estimate.ts'
import { type PairedDifference, pairedDifference, type Verdict, verdict } from '../statistics/paired.ts'
import { type Censored, pairedRatio, type Ratio } from '../statistics/ratio.ts'
import { commonReach, type Point, valueAt } from '../statistics/series.ts'
import type { ArmResult } from './arm-result.ts'
import type { ReportSpecification } from './report-specification.ts'

/** An arm compared with the baseline, under the same conditions and seeds. */
export interface Comparison {
  readonly arm: ArmResult
  /** Loss minus the baseline's at equal tokens, time and bytes. */
  readonly differences: Readonly<Record<Currency, LossDifference>>
  /** The baseline's cost divided by the arm's. */
  readonly ratios: Readonly<Record<RatioName, Ratio>>
}

export interface LossDifference extends PairedDifference {
  /** The cost at which losses are compared: the median over seeds of the amount that all arms reached. Undefined if the arm has none. */
  readonly level: number | undefined
  /** The verdict on non-inferiority. Undefined without a declared margin or without a pair of seeds. */
  readonly verdict: Verdict | undefined
}

export type RatioName = 'timeToTarget' | 'tokensToTarget' | 'bytesToTarget' | 'timeAtEqualTokens' | 'bytesAtEqualTokens'

export const currencies = ['tokens', 'time', 'bytes'] as const satisfies readonly Currency[]

/** Compares every other arm with the baseline; empty without a baseline. */
export function compareArms(
  specification: ReportSpecification,
  arms: readonly ArmResult[],
  score: Score = LOSS,
): Comparison[] {
  const baseline = arms.find(arm => arm.name === specification.baseline)
  if (!baseline) return []
  const levels = byCurrency(currency => reachBySeed(arms, specification.seeds, currency))
  return arms
    .filter(arm => arm !== baseline)
    .map(arm => ({
      arm,
      differences: byCurrency(currency =>
        difference(specification, arm, baseline, levels[currency], cell => seriesOf(cell, score, currency)),
      ),
      ratios: {
        timeToTarget: pairedRatio(baseline.toTarget.time, arm.toTarget.time),
        tokensToTarget: pairedRatio(baseline.toTarget.tokens, arm.toTarget.tokens),
        bytesToTarget: pairedRatio(baseline.toTarget.bytes, arm.toTarget.bytes),
        timeAtEqualTokens: ratioAtEqualTokens(arm, baseline, levels.tokens, sample => sample.time),
        bytesAtEqualTokens: ratioAtEqualTokens(arm, baseline, levels.tokens, sample => sample.bytes),
      },
    }))
}

/** Scores by seed, each at the amount that all arms of its seed reached. */
export function scoresAt(
  arms: readonly ArmResult[],
  seeds: readonly number[],
  score: Score,
  currency: Currency,
): (arm: ArmResult) => Map<number, number> {
  const levels = reachBySeed(arms, seeds, currency)
  return arm => readAt(arm, levels, cell => seriesOf(cell, score, currency))
}

/** Names the arms that had ended before the time at which all are compared; empty if none had. */
export function endedEarlier(arms: readonly ArmResult[], currency: Currency): string {
  if (currency !== 'time') return ''
  const levels = reachBySeed(arms, [], currency)
  const ended = arms.filter(arm =>
    [...arm.comparable].some(([seed, cell]) => cell.samples.at(-1)!.time < levels.get(seed)!),
  )
  return ended.length > 0
    ? `final values stand for ${ended.map(arm => arm.name).join(', ')}, which had ended earlier`
    : ''
}

/**
 * Whether a cell sent nothing, as in pooled training. It may be done before the others have really begun, so it does
 * not limit equal time.
 */
const isAlone = (cell: CellRecord): boolean => cell.samples.at(-1)!.bytes === 0

function byCurrency<T>(make: (currency: Currency) => T): Record<Currency, T> {
  return { tokens: make('tokens'), time: make('time'), bytes: make('bytes') }
}

/** The amount that all arms of a seed reached. Arms that spend nothing, such as bytes without communication, are ignored. */
function reachBySeed(arms: readonly ArmResult[], seeds: readonly number[], currency: Currency): Map<number, number> {
  const levels = new Map<number, number>()
  for (const seed of new Set([...seeds, ...arms.flatMap(arm => [...arm.comparable.keys()])])) {
    const cells = arms.flatMap(arm => arm.comparable.get(seed) ?? []).filter(cell => cell.samples.at(-1)![currency] > 0)
    const limiting = currency === 'time' && !cells.every(isAlone) ? cells.filter(cell => !isAlone(cell)) : cells
    const level = commonReach(limiting.map(cell => pointsOf(cell, LOSS, currency)))
    if (level !== undefined) levels.set(seed, level)
  }
  return levels
}

function difference(
  { seeds, margin }: ReportSpecification,
  arm: ArmResult,
  baseline: ArmResult,
  levels: ReadonlyMap<number, number>,
  series: (cell: CellRecord) => readonly Point[],
): LossDifference {
  const values = readAt(arm, levels, series)
  const paired = pairedDifference(values, readAt(baseline, levels, series), seeds)
  const used = [...values.keys()].map(seed => levels.get(seed)!)
  return {
    ...paired,
    level: median(used),
    verdict: margin === undefined || !paired.estimate ? undefined : verdict(paired, margin),
  }
}

function ratioAtEqualTokens(
  arm: ArmResult,
  baseline: ArmResult,
  levels: ReadonlyMap<number, number>,
  pick: (sample: CellSample) => number,
): Ratio {
  const spent = (of: ArmResult) => {
    const values = readAt(of, levels, cell => cell.samples.map(sample => ({ x: sample.tokens, y: pick(sample) })))
    return new Map([...values].map(([seed, value]): [number, Censored] => [seed, { value, censored: false }]))
  }
  return pairedRatio(spent(baseline), spent(arm))
}

function readAt(
  arm: ArmResult,
  levels: ReadonlyMap<number, number>,
  series: (cell: CellRecord) => readonly Point[],
): Map<number, number> {
  const values = new Map<number, number>()
  for (const [seed, cell] of arm.comparable) {
    const level = levels.get(seed)
    const value = level === undefined ? undefined : valueAt(series(cell), level)
    if (value !== undefined) values.set(seed, value)
  }
  return values
}

function pointsOf(cell: CellRecord, score: Score, currency: Currency): Point[] {
  return samplesFor(cell, score).map(sample => ({ x: sample[currency], y: scoreIn(sample, score) }))
}

/** Returns a cell's scores against a cost. A model stays as it is when its run has ended. */
function seriesOf(cell: CellRecord, score: Score, currency: Currency): Point[] {
  const points = pointsOf(cell, score, currency)
  return currency === 'time' ? [...points, { x: Infinity, y: points.at(-1)!.y }] : points
}
