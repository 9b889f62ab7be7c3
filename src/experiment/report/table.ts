import { formatDifference, formatLoss, formatPercent, formatTick } from '../figure/format.ts'
import type { Score } from '../score.ts'
import type { ArmResult } from './arm-result.ts'
import type { Comparison } from './comparison.ts'

export interface Table {
  readonly caption: string
  /** The columns' titles. The first column names the arm. */
  readonly titles: readonly string[]
  readonly rows: readonly TableRow[]
}

interface TableRow {
  readonly arm: ArmResult
  readonly cells: readonly string[]
}

export interface Column {
  readonly title: string
  readonly cell: (arm: ArmResult, comparison: Comparison | undefined) => string
}

/** How a score's values are written. */
export interface ScoreFormat {
  value(value: number): string
  /** Writes a tick of an axis. */
  tick(value: number): string
  /** Writes a difference with its sign, but without `unit`. */
  difference(value: number): string
  /** The factor from a difference to `unit`. */
  scale: number
  /** The unit of differences, or an empty string. */
  unit: string
}

const PLAIN: ScoreFormat = { value: formatLoss, tick: formatTick, difference: formatDifference, scale: 1, unit: '' }

const SHARE: ScoreFormat = {
  value: share => formatPercent(share, 2),
  tick: share => `${formatTick(100 * share)}%`,
  difference: share => `${share > 0 ? '+' : ''}${formatPercent(share, 2).replace('%', '')}`,
  scale: 100,
  unit: 'points',
}

export const formatOf = ({ isShare }: Pick<Score, 'isShare'>): ScoreFormat => (isShare ? SHARE : PLAIN)
