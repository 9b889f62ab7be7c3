import { copyBytes } from '../bytes/copy-bytes.ts'
import { rawBytes } from '../bytes/raw-bytes.ts'
import { simdFor } from './arena.ts'

/**
 * The number of values in a slice of a vector, a multiple of the codecs' blocks. Slices of a few vectors stay in the
 * cache from one loop to the next, where whole vectors would come from memory again.
 */
export const SLICE = 32 * 1024

/** Yields the corresponding slices of equally long vectors, one slice of each at a time. */
export function* inSlices<Vectors extends readonly [Float32Array, ...Float32Array[]]>(
  ...vectors: Vectors
): Generator<Vectors> {
  for (let at = 0; at < vectors[0].length; at += SLICE) {
    yield vectors.map(vector => vector.subarray(at, at + SLICE)) as readonly Float32Array[] as Vectors
  }
}

/**
 * Arithmetic on flat parameter vectors in single precision, with sums in double precision and without allocations.
 * Vectors of one arena use the SIMD loops of assembly/loops.ts. The loops here are the reference and give bit-identical
 * results.
 */

/**
 * Copies `values` into `target`, which must not overlap them. In shared memory, `set` copies a word at a time, and a
 * byte at a time unless both are aligned alike.
 */
export function copyVector(target: Float32Array, values: Float32Array): void {
  // `simdFor` throws if a vector is shorter than its first argument. Loops over one vector need no check, and pass 0.
  const simd = simdFor(values.length, target, values)
  if (simd) simd.loops.copy(target.byteOffset, values.byteOffset, values.length)
  else copyBytes(rawBytes(target), 0, rawBytes(values))
}

/** Computes target += scale * values. */
export function addScaled(target: Float32Array, values: Float32Array, scale: number): void {
  triad(target, target, values, scale)
}

/** Computes target = a + scale * b, where `target` may be either of them. */
export function triad(target: Float32Array, a: Float32Array, b: Float32Array, scale: number): void {
  const simd = simdFor(target.length, target, a, b)
  if (simd) simd.loops.triad(target.byteOffset, a.byteOffset, b.byteOffset, target.length, scale)
  else triadPlainly(target, a, b, Math.fround(scale))
}

function triadPlainly(target: Float32Array, a: Float32Array, b: Float32Array, scale: number): void {
  for (let i = 0; i < target.length; i++) target[i] = a[i]! + Math.fround(scale * b[i]!)
}

/** Computes target = keep * target + scale * values. */
export function blend(target: Float32Array, keep: number, values: Float32Array, scale: number): void {
  const simd = simdFor(target.length, target, values)
  if (simd) simd.loops.blend(target.byteOffset, values.byteOffset, target.length, keep, scale)
  else blendPlainly(target, Math.fround(keep), values, Math.fround(scale))
}

function blendPlainly(target: Float32Array, keep: number, values: Float32Array, scale: number): void {
  for (let i = 0; i < target.length; i++) {
    target[i] = Math.fround(keep * target[i]!) + Math.fround(scale * values[i]!)
  }
}

/**
 * Sums the squares. The result is NaN or infinite only if an element is, because squares of float32 are far from the
 * limits of double.
 */
export function sumOfSquares(values: Float32Array): number {
  const simd = simdFor(0, values)
  return simd ? simd.loops.sumOfSquares(values.byteOffset, values.length) : dotProductPlainly(values, values)
}

/** The partial sums of `roughSumOfSquares`. */
const lanes = new Float32Array(16)

/** The least sum for which single precision is trusted. In a smaller one, the squares that vanished may count. */
const LEAST_ROUGH_SUM = 1e-30

/**
 * Approximates `sumOfSquares` in a third of the time, for a slice of a vector. The relative error is at most 4e-9 times
 * its length.
 */
export function roughSumOfSquares(values: Float32Array): number {
  const whole = values.length - (values.length % lanes.length)
  const simd = simdFor(0, values)
  const sum = simd ? simd.loops.roughSumOfSquares(values.byteOffset, whole) : roughSumPlainly(values, whole)
  return sum >= LEAST_ROUGH_SUM && sum < Infinity ? sum + sumOfSquares(values.subarray(whole)) : sumOfSquares(values)
}

function roughSumPlainly(values: Float32Array, count: number): number {
  lanes.fill(0)
  for (let i = 0; i < count; i++) lanes[i & 15]! += Math.fround(values[i]! * values[i]!)
  return lanes.reduce((sum, lane) => sum + lane, 0)
}

/** Computes the root mean square, which is 0 for an empty vector. */
export function rootMeanSquare(values: Float32Array): number {
  return Math.sqrt(sumOfSquares(values) / Math.max(1, values.length))
}

export function dotProduct(a: Float32Array, b: Float32Array): number {
  const simd = simdFor(a.length, a, b)
  return simd ? simd.loops.dotProduct(a.byteOffset, b.byteOffset, a.length) : dotProductPlainly(a, b)
}

/**
 * Computes the dot product with eight partial sums, because each addition to a single sum would wait for the previous
 * one.
 */
function dotProductPlainly(x: Float32Array, y: Float32Array): number {
  let a = 0
  let b = 0
  let c = 0
  let d = 0
  let e = 0
  let f = 0
  let g = 0
  let h = 0
  const whole = x.length - (x.length % 8)
  for (let i = 0; i < whole; i += 8) {
    a += x[i]! * y[i]!
    b += x[i + 1]! * y[i + 1]!
    c += x[i + 2]! * y[i + 2]!
    d += x[i + 3]! * y[i + 3]!
    e += x[i + 4]! * y[i + 4]!
    f += x[i + 5]! * y[i + 5]!
    g += x[i + 6]! * y[i + 6]!
    h += x[i + 7]! * y[i + 7]!
  }
  let rest = 0
  for (let i = whole; i < x.length; i++) rest += x[i]! * y[i]!
  return a + e + (c + g) + (b + f + (d + h)) + rest
}

/** True if no element is NaN or infinite. */
export function allFinite(values: Float32Array): boolean {
  const simd = simdFor(0, values)
  return simd ? simd.loops.allFinite(values.byteOffset, values.length) === 1 : allFinitePlainly(values)
}

/**
 * Relies on x - x being 0 for finite x and NaN otherwise. It uses four partial sums, so that additions need not wait
 * for each other.
 */
function allFinitePlainly(values: Float32Array): boolean {
  let a = 0
  let b = 0
  let c = 0
  let d = 0
  const whole = values.length - (values.length % 4)
  for (let i = 0; i < whole; i += 4) {
    a += values[i]! - values[i]!
    b += values[i + 1]! - values[i + 1]!
    c += values[i + 2]! - values[i + 2]!
    d += values[i + 3]! - values[i + 3]!
  }
  for (let i = whole; i < values.length; i++) a += values[i]! - values[i]!
  return a + b + c + d === 0
}

/** Mean of vectors of equal length. */
export function meanVector(vectors: readonly Float32Array[]): Float32Array<ArrayBuffer> {
  const mean = new Float32Array(vectors[0]?.length ?? 0)
  for (const vector of vectors) addScaled(mean, vector, 1 / vectors.length)
  return mean
}

/** Consensus distance Xi = (1/n) sum ||x_i - mean||^2. */
export function consensusDistance(vectors: readonly Float32Array[], mean: Float32Array = meanVector(vectors)): number {
  let sum = 0
  for (const vector of vectors) {
    for (let i = 0; i < mean.length; i++) sum += (vector[i]! - mean[i]!) ** 2
  }
  return sum / vectors.length
}
