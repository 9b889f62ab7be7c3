import { simdFor } from '../../core/vectors/arena.ts'
import { addScaled } from '../../core/vectors/vector.ts'

/**
 * Adds another peer's values to this peer's, in place: `own += weight (theirs - reference)` for the mean. A robust rule
 * bounds the difference instead of taking it as it is, such as clipping its norm (He, Karimireddy and Jaggi 2022,
 * arXiv:2202.01545). Deterministic: peers that apply it to the same values come to the same result.
 * @param reference the value of `own` before the first of several peers was counted. Absent where `theirs` is a
 * difference already: a gradient, a change, the delta of a pair.
 */
export type AggregationRule = (
  own: Float32Array,
  theirs: Float32Array,
  weight: number,
  reference?: Float32Array,
) => void

export const mean: AggregationRule = (own, theirs, weight, reference) => {
  if (reference) addDifference(own, theirs, reference, weight)
  else addScaled(own, theirs, weight)
}

/** Computes target += weight (a - b), which adds exactly 0 where a = b. */
export function addDifference(target: Float32Array, a: Float32Array, b: Float32Array, weight: number): void {
  const simd = simdFor(target.length, target, a, b)
  if (simd) simd.loops.addDifference(target.byteOffset, a.byteOffset, b.byteOffset, target.length, weight)
  else addDifferencePlainly(target, a, b, Math.fround(weight))
}

/** The reference for the SIMD loop, which gives the same bits. */
function addDifferencePlainly(target: Float32Array, a: Float32Array, b: Float32Array, weight: number): void {
  for (let i = 0; i < target.length; i++) target[i] = target[i]! + Math.fround(weight * Math.fround(a[i]! - b[i]!))
}
