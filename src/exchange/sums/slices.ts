import { median } from '../../core/math/median.ts'

/** A link counts as weak below this share of the median. Measurements of equal links differ by less. */
const WEAK = 0.5

/** What a member has measured, in bytes a millisecond; 0 if unknown. */
export interface LinkRates {
  /**
   * The rate of the member's own link. It is good only for comparing members, since some pairs finish early at the
   * others' cost.
   */
  ownRate: number
  /** The rate of the weakest link in the member's group. */
  weakestRate: number
}

export interface Slices {
  /** The share of a vector that each member adds up. */
  shares: number[]
  /** Bytes of a vector that the group sums in a millisecond; 0 if no link has been measured. */
  rate: number
}

/**
 * Divides a sum among the members by their links. A member that owns the share f sends and receives 1 + (n - 2) f
 * vectors. These shares make the slowest one as fast as possible (Diskin et al. 2021, arXiv:2106.10207). No link counts
 * as better than the median, so a false claim cannot attract the whole sum.
 */
export function slicesFor(measured: readonly LinkRates[]): Slices {
  const typical = median(measured.flatMap(({ ownRate }) => ownRate || []))
  const [weakest = 0] = measured.flatMap(({ weakestRate }) => weakestRate || []).sort((a, b) => a - b)
  const speeds = measured.map(({ ownRate }) => (ownRate > 0 && ownRate < WEAK * typical ? ownRate / typical : 1))
  const extra = measured.length - 2
  // The time in which the k fastest could do it alone; the best k gives the least.
  let [time, total] = [Infinity, 0]
  for (const [i, speed] of speeds.toSorted((a, b) => b - a).entries()) {
    total += speed
    time = Math.min(time, (extra + i + 1) / total)
  }
  const shares = speeds.map(speed => (extra > 0 ? Math.max(0, time * speed - 1) / extra : 1 / speeds.length))
  return { shares, rate: weakest / Math.max(1, time * Math.min(...speeds)) }
}

export function cutIntoSlices(vector: Float32Array, shares: readonly number[]): Float32Array[] {
  let end = 0
  return shares.map(share => {
    const start = end
    end += share * vector.length
    return vector.subarray(Math.round(start), Math.round(end))
  })
}
