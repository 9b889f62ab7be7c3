import type { Moments } from '../../core/parameters.ts'

// Moments take a byte each: the logarithm of the second, then the first as a multiple of the second's root. So whatever bytes arrive,
// the second moment is positive and finite, and Adam's step is bounded.

/** The top 10 bits of a float32 count half octaves. Code 0 stands for 2^-96 and code 255 for 1.5 * 2^31. */
const SHIFT = 22
const LOWEST = 2 * (127 - 96)
const SQUARES = new Float32Array(Uint32Array.from({ length: 256 }, (_, code) => (code + LOWEST) << SHIFT).buffer)
const ROOTS = SQUARES.map(Math.sqrt)

/** Codes for a ratio of one; the largest ratio is about four. */
const PER_RATIO = 32

/** How large coded moments are, for comparing one partner's with another's. */
export interface MomentSize {
  /** Mean root of the second moment. */
  gradient: number
  /** Root mean square of the first moment over the second's root: Adam's step, in learning rates. */
  step: number
}

/** @param into twice as long as a moment */
export function encodeMoments({ first, second }: Moments, into: Uint8Array<ArrayBuffer>): void {
  const { length } = second
  const bits = new Int32Array(second.buffer, second.byteOffset, length)
  const clamped = new Uint8ClampedArray(into.buffer, into.byteOffset, 2 * length)
  for (let i = 0; i < length; i++) {
    clamped[i] = (((bits[i]! >> (SHIFT - 1)) + 1) >> 1) - LOWEST
    clamped[length + i] = 128 + ((PER_RATIO * first[i]!) / ROOTS[clamped[i]!]! || 0)
  }
}

/** @param codes without their second half if the first moment is withheld @param factors scale the two sizes */
export function decodeMoments(codes: Uint8Array, { first, second }: Moments, factors: MomentSize): void {
  const { length } = second
  const [square, ratio] = [factors.gradient ** 2, (factors.gradient * factors.step) / PER_RATIO]
  for (let i = 0; i < length; i++) second[i] = square * SQUARES[codes[i]!]!
  if (codes.length === length) first.fill(0)
  else for (let i = 0; i < length; i++) first[i] = ratio * (codes[length + i]! - 128) * ROOTS[codes[i]!]!
}

export function sizeOfMoments(codes: Uint8Array, length: number): MomentSize {
  let [roots, squares] = [0, 0]
  for (let i = 0; i < length; i++) roots += ROOTS[codes[i]!]!
  for (let i = length; i < codes.length; i++) squares += (codes[i]! - 128) * (codes[i]! - 128)
  return { gradient: roots / length, step: Math.sqrt(squares / length) / PER_RATIO }
}
