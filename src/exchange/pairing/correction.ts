import { simdFor } from '../../core/vectors/arena.ts'
import { BOUND_BLOCK, boundsLength } from '../compression/codec.ts'

/**
 * Overwrites `received` with half of what separates `own` from a partner's values, which are known only up to coding
 * errors.
 *
 * With e = own - received and h the block's error bound, the true difference lies within h of e. The correction is the
 * largest one along e that cannot widen it wherever it lies: 0 for |e| <= h, 2(|e| - h) up to 2h, e beyond (firm
 * shrinkage, Gao and Bruce 1997). Equal parameters stay equal under any codec, and no coordinate is pushed further
 * apart by coding noise. For a lossless codec h = 0 and the correction is e.
 *
 * @param received the partner's decoded values; becomes the half correction
 * @param errorBounds one bound per `BOUND_BLOCK` values
 */
export function halfCorrection(received: Float32Array, own: Float32Array, errorBounds: Float32Array): void {
  const { length } = received
  const simd = simdFor(length, received, own)
  if (simd && simdFor(boundsLength(length), errorBounds) === simd) {
    simd.loops.halfCorrection(received.byteOffset, own.byteOffset, errorBounds.byteOffset, length)
    return
  }
  // The reference of the loop in assembly/loops.ts.
  for (let i = 0; i < length; i++) {
    const difference = Math.fround(own[i]! - received[i]!)
    const size = Math.abs(difference)
    const beyond = size - errorBounds[Math.floor(i / BOUND_BLOCK)]!
    received[i] = Math.sign(difference) * Math.min(size / 2, Math.max(0, beyond))
  }
}
