import type { Random } from '../../core/math/random.ts'
import type { Clock } from '../../core/time/clock.ts'
import { simdFor } from '../../core/vectors/arena.ts'
import { topK } from '../../core/vectors/top-k.ts'
import { sumOfSquares } from '../../core/vectors/vector.ts'
import { type CodedChunk, codePlaces, GRID } from './entries.ts'
import { CHUNK, inTurns, type Range } from './ranges.ts'
import { countHigh } from './update.ts'

/** A tensor's threshold is estimated from a sample of at most `most` values, of which about `hits` lie above it. */
const SAMPLE = { hits: 256, most: 2 ** 17 }

/**
 * At most this multiple of a tensor's quota is taken. Some excess is allowed because a sample errs, and many values may
 * be equal.
 */
const OVERRUN = 1.15

/** A tensor's share of the entries grows with this power of its length, so that heads and biases are denser. */
const QUOTA_POWER = 3 / 4

/** The inverse of the golden ratio. Its multiples spread evenly over [0, 1), and cost less than random numbers. */
export const GOLDEN: number = (Math.sqrt(5) - 1) / 2

/** The least magnitude that is picked. A smaller one would be rounded to zero. */
export const LEAST_SELECTED: number = GRID / 2

/** How a tensor's entries are picked: at `most` so many that reach the `rank`-th largest of `sampled` values. */
interface Quota {
  most: number
  sampled: number
  rank: number
}

/** Shares the entries of an update among a range's tensors. @param density the share of the values to pick */
export function quotasOf(range: Range, density: number): Quota[] {
  const lengths = range.tensors.map(({ start, end }) => end - start)
  const claims = lengths.reduce((sum, length) => sum + length ** QUOTA_POWER, 0)
  return lengths.map(length => {
    const quota = Math.min(length, (density * range.length * length ** QUOTA_POWER) / claims)
    const share = quota / length
    const sampled = Math.min(length, SAMPLE.most, Math.ceil(SAMPLE.hits / share))
    return { most: Math.ceil(OVERRUN * quota), sampled, rank: Math.ceil(share * sampled) }
  })
}

interface SelectorComponents {
  allocate(length: number): Float32Array
  clock: Clock
  random: Random
}

/**
 * Picks the entries of a sparse update: the largest values of each tensor, each coded as a sign and one of its chunk's
 * two magnitudes. Each tensor has its own threshold, or one with a low learning rate would never be sent.
 */
export class Selector {
  readonly #c: SelectorComponents
  /** Scratch memory, which is never in use across a turn of the event loop. */
  readonly #values: Float32Array
  readonly #places: Uint32Array

  /** @param longest the number of values in the longest range */
  constructor(components: SelectorComponents, longest: number) {
    this.#c = components
    const length = Math.min(longest + 4, Math.max(CHUNK, SAMPLE.most))
    this.#values = components.allocate(length)
    const { buffer, byteOffset } = components.allocate(length)
    this.#places = new Uint32Array(buffer, byteOffset, length)
  }

  /**
   * Picks and codes the largest values of a range.
   * @param density the share of the values to pick
   * @returns the coded chunks, and the norm of the picked values
   */
  async select(range: Range, values: Float32Array, density: number): Promise<{ chunks: CodedChunk[]; norm: number }> {
    const quotas = quotasOf(range, density)
    const tensors = new Map(range.tensors.map(({ start, end }, i) => [start, { end, quota: quotas[i]! }]))
    const chunks: CodedChunk[] = []
    let [threshold, left, squares] = [0, 0, 0]
    await inTurns(this.#c.clock, range.chunks, ({ start, end }) => {
      const tensor = tensors.get(start)
      if (tensor) {
        threshold = Math.max(LEAST_SELECTED, this.#threshold(values.subarray(start, tensor.end), tensor.quota))
        left = tensor.quota.most
      }
      const count = Math.min(left, selectAbove(values.subarray(start, end), threshold, this.#places, this.#values))
      left -= count
      const picked = this.#values.subarray(0, 4 * Math.ceil(count / 4)).fill(0, count)
      squares += sumOfSquares(picked)
      const places = codePlaces(this.#places.subarray(0, count), end - start)
      chunks.push({ start, end, count, places, ...quantize(picked, count) })
    })
    return { chunks, norm: Math.sqrt(squares) }
  }

  /** Estimates the magnitude that a tensor's quota of values reach. */
  #threshold(values: Float32Array, { sampled: size, rank }: Quota): number {
    const stride = values.length / size
    const sample = this.#values.subarray(0, size)
    // Equal strides could hit the same column of every row.
    for (let i = 0, phase = this.#c.random.next(); i < size; i++, phase += GOLDEN)
      sample[i] = values[Math.floor(i * stride) + Math.floor((phase - Math.floor(phase)) * Math.floor(stride))]!
    const largest = this.#places.subarray(0, rank)
    topK(sample, largest)
    return largest.reduce((least, at) => Math.min(least, Math.abs(sample[at]!)), Infinity)
  }
}

/**
 * Codes values as a sign and one of two magnitudes, which are the means of those below and above the mean magnitude.
 */
function quantize(picked: Float32Array, count: number): Pick<CodedChunk, 'low' | 'high' | 'codes'> {
  const codes = new Uint8Array(picked.length / 4)
  if (count === 0) return { low: 0, high: 0, codes }
  const sum = splitMagnitudes(picked, 0, codes)
  const upper = splitMagnitudes(picked, Math.fround(sum / count), codes)
  return { ...levelsOf(sum, upper, codes, count), codes }
}

/** Returns a chunk's two magnitudes, from the sum of all of its entries' magnitudes and that of the high ones. */
export function levelsOf(sum: number, upper: number, codes: Uint8Array, count: number): { low: number; high: number } {
  const highs = countHigh(codes, count)
  return { low: Math.max(0, sum - upper) / Math.max(1, count - highs), high: upper / Math.max(1, highs) }
}

/** Collects the values of at least this magnitude, and their indices. @returns their number */
function selectAbove(values: Float32Array, threshold: number, places: Uint32Array, picked: Float32Array): number {
  const simd = simdFor(values.length, values, places, picked)
  if (simd)
    return simd.loops.selectAbove(values.byteOffset, values.length, threshold, places.byteOffset, picked.byteOffset)
  let found = 0
  for (let i = 0; i < values.length; i++) {
    if (!(Math.abs(values[i]!) >= threshold)) continue
    places[found] = i
    picked[found++] = values[i]!
  }
  return found
}

/** Fills in `CodedChunk.codes`. @returns the sum of the magnitudes above `middle` */
function splitMagnitudes(values: Float32Array, middle: number, codes: Uint8Array): number {
  const simd = simdFor(0, values)
  if (simd) {
    const sum = simd.loops.splitMagnitudes(values.byteOffset, values.length, middle, simd.scratch.byteOffset)
    codes.set(simd.scratch.subarray(0, codes.length))
    return sum
  }
  const lanes = new Float32Array(4)
  codes.fill(0)
  for (let i = 0; i < values.length; i++) {
    const isHigh = Math.abs(values[i]!) > middle
    if (isHigh) lanes[i & 3]! += Math.abs(values[i]!)
    codes[i >> 2]! |= (Number(values[i]! < 0) | (Number(isHigh) << 4)) << (i & 3)
  }
  return lanes.reduce((sum, lane) => sum + lane, 0)
}
