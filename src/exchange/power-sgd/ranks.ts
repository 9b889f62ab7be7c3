import type { TensorSpec } from '../../core/model/layout.ts'
import { packedLength } from '../sums/packed-integers.ts'
import { largestInteger } from '../sums/scaled-mean.ts'

/** A step's sums may take this many times as long as its computing. */
export const LINK_TIME = 0.8

/**
 * However slow the link, each matrix gets this share of its full rank, or this rank if that is less. A floor for the
 * whole model would starve a new head, whose gradient has a direction for each class, beside many thin LoRA matrices.
 */
const FLOOR = { share: 1 / 2, rank: 32 }

/** A higher rank costs more time in products than it saves on the link. */
export const MOST_RANK = 64

/** Widths of a sum that fill a word, and the steps that each site needs on either side of zero. */
const WIDTHS = [8, 10, 16]
const LEAST_LEVELS = 15

export type RankSetting = number | 'auto' | 'dense'

export const rankSetting = ({ compressor, rank }: { compressor: string; rank?: number | undefined }): RankSetting =>
  compressor === 'powersgd' ? (rank ?? 'auto') : 'dense'

export interface MatrixShape {
  rows: number
  columns: number
}

export interface SumPlan {
  bits: number
  /** The rank of each matrix; 0 if it travels whole. */
  ranks: number[]
  /** The bytes of the vectors that a step sums. */
  bytes: number
}

/** The squarest way to read a tensor as a matrix. Frameworks order a convolution's axes differently. */
export function matrixOf({ shape }: Pick<TensorSpec, 'shape'>): MatrixShape {
  const size = (axes: readonly number[]): number => axes.reduce((product, axis) => product * axis, 1)
  const cuts = [0, ...shape.keys()].map(i => ({ rows: size(shape.slice(0, i)), columns: size(shape.slice(i)) }))
  return cuts.reduce((best, cut) => (cut.rows + cut.columns < best.rows + best.columns ? cut : best))
}

/** The highest rank at which two factors are smaller than their matrix. */
export const usefulRank = ({ rows, columns }: MatrixShape): number =>
  Math.floor((rows * columns - 1) / (rows + columns))

/**
 * Plans the ranks and bits that a step sends. Above the floor, values are shared out by the root of a matrix's size, so
 * small ones go whole first.
 * @param bytes the bytes that the link can sum in a step's time
 * @param lightest the least weight of a site
 */
export function planSums(
  matrices: readonly MatrixShape[],
  { rank, bytes, lightest }: { rank: RankSetting; bytes: number; lightest: number },
): SumPlan {
  const narrowest = WIDTHS.find(bits => lightest * largestInteger(bits) >= LEAST_LEVELS) ?? WIDTHS.at(-1)!
  const plan = (rankOf: (matrix: MatrixShape) => number, bits = narrowest): SumPlan => {
    const ranks = matrices.map(matrix => (rankOf(matrix) > usefulRank(matrix) ? 0 : rankOf(matrix)))
    const values = matrices.reduce(
      (sum, { rows, columns }, i) => sum + (ranks[i]! * (rows + columns) || rows * columns),
      0,
    )
    return { bits, ranks, bytes: 4 * packedLength(values, bits) }
  }
  if (typeof rank === 'number') return plan(() => rank)
  const dense = WIDTHS.filter(bits => bits >= narrowest).map(bits => plan(() => 0, bits))
  const fitting = dense.findLast(each => each.bytes <= bytes)
  if (fitting || rank === 'dense') return fitting ?? dense[0]!
  const planAt = (level: number): SumPlan =>
    plan(({ rows, columns }) => {
      const root = Math.sqrt(rows * columns)
      const least = Math.min(FLOOR.rank, Math.ceil(FLOOR.share * Math.min(rows, columns)))
      return level >= root ? 0 : Math.max(least, Math.min(MOST_RANK, Math.round((level * root) / (rows + columns))))
    })
  let level = 0
  for (let step = 2 ** 16; step >= 1; step /= 2) if (planAt(level + step).bytes <= bytes) level += step
  return planAt(level)
}
