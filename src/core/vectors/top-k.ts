import { simdFor } from './arena.ts'

/**
 * The first histogram counts magnitudes by their upper 16 bits, the second one those of a single bin by their lower 15.
 */
const UPPER = 2 ** 16
const LOWER_BITS = 15
const LOWER = 2 ** LOWER_BITS
const MAGNITUDE_BITS = 0x7fffffff

/** Up to this many values are sorted faster than the histograms are cleared. */
const FEW = 1024

/**
 * Fills `into` with the indices of the `into.length` values of largest magnitude, in ascending order; ties go to the
 * lower index. Radix selection (Alabi et al. 2012): the bits of floats order like their magnitudes, so two histograms
 * find the smallest selected magnitude, and a third pass collects the indices. NaN counts as larger than infinity.
 * @throws RangeError if `into` is longer than `values`
 */
export function topK(values: Float32Array, into: Uint32Array): void {
  if (into.length > values.length) throw new RangeError(`Expected at most ${values.length} places, got ${into.length}`)
  if (into.length === 0) return
  const simd = simdFor(into.length, values, into)
  const bits = new Int32Array(values.buffer, values.byteOffset, values.length)
  if (simd) {
    const { loops, scratch } = simd
    loops.topK(values.byteOffset, values.length, into.length, into.byteOffset, scratch.byteOffset)
  } else if (values.length <= FEW) topKBySorting(bits, into)
  else topKPlainly(bits, into)
}

function topKBySorting(values: Int32Array, into: Uint32Array): void {
  const magnitude = (index: number) => values[index]! & MAGNITUDE_BITS
  const ranked = Array.from(values.keys()).sort((a, b) => magnitude(b) - magnitude(a) || a - b)
  into.set(ranked.slice(0, into.length))
  into.sort()
}

function topKPlainly(values: Int32Array, into: Uint32Array): void {
  const uppers = new Int32Array(UPPER)
  for (let i = 0; i < values.length; i++) uppers[(values[i]! & MAGNITUDE_BITS) >>> LOWER_BITS]! += 1
  const upper = classOf(uppers, into.length)
  const lowers = new Int32Array(LOWER)
  for (let i = 0; i < values.length; i++) {
    const magnitude = values[i]! & MAGNITUDE_BITS
    if (magnitude >>> LOWER_BITS === upper.at) lowers[magnitude & (LOWER - 1)]! += 1
  }
  const lower = classOf(lowers, upper.left)
  const threshold = (upper.at << LOWER_BITS) | lower.at
  let ties = lower.left
  let next = 0
  for (let i = 0; i < values.length; i++) {
    const magnitude = values[i]! & MAGNITUDE_BITS
    if (magnitude > threshold || (magnitude === threshold && ties-- > 0)) into[next++] = i
  }
}

/** The bin of the k-th largest value, and how many values of this bin are among the k largest. */
function classOf(counts: Int32Array, k: number): { at: number; left: number } {
  let left = k
  let at = counts.length - 1
  for (; counts[at]! < left; at--) left -= counts[at]!
  return { at, left }
}
