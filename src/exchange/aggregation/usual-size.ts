import { median } from '../../core/math/median.ts'
import { blend, rootMeanSquare } from '../../core/vectors/vector.ts'

/**
 * Values are scaled down to this multiple of the usual size. Beyond `IMPLAUSIBLE` times that size, they are no
 * accident.
 */
const MOST = 4
const IMPLAUSIBLE = 100

/** The number of first answers whose median is taken as the usual size. */
const FIRST = 8

/**
 * The factor by which each later answer moves the usual size. It thus follows the median of all, however large a single
 * one is.
 */
const STEP = 1.1

/**
 * Limits other peers' values, from which gradients are made, to about the usual size. One answer with a thousand times
 * that size would otherwise outweigh hundreds of others.
 */
export class UsualSize {
  /** Root mean squares, by the kind of values. */
  readonly #known = new Map<string, { first: number[]; usual: number }>()

  /**
   * Reduces values that are too large.
   * @param kind names values that have a size of their own, such as a layer's. @default all are of one kind
   * @returns whether their size was plausible
   */
  limit(values: Float32Array, kind = ''): boolean {
    const size = rootMeanSquare(values)
    if (size === 0) return true
    const known = this.#known.get(kind) ?? { first: [], usual: 0 }
    this.#known.set(kind, known)
    const { first, usual } = known
    if (first.length < FIRST) {
      first.push(size)
      known.usual = median(first)
      return true
    }
    if (size > MOST * usual) blend(values, (MOST * usual) / size, values, 0)
    known.usual *= size > usual ? STEP : 1 / STEP
    return size <= IMPLAUSIBLE * usual
  }
}
