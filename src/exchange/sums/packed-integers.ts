import { simdFor } from '../../core/vectors/arena.ts'

// Several signed integers share a 32-bit word. While none of their sums overflows, adding the words adds them all, so masks and
// owners need not know their width. Word i of m holds the values i, m + i, 2m + i and so on, from the lowest bits up.

const { fround } = Math

/** Adding and subtracting this number rounds a float32 to the nearest integer, ties to even. */
const ROUNDER = 1.5 * 2 ** 23

export const packedLength = (count: number, bits: number): number => Math.ceil(count / Math.floor(32 / bits))

export interface Rounding {
  bits: number
  /** What an integer of 1 stands for. */
  unit: number
  /** Integers are clipped to this magnitude. */
  limit: number
  /** Each value becomes `keep * value - rounded`. */
  keep: 0 | 1
}

/** Adds the rounded values to `words`. @returns the largest magnitude that they had */
export function pack(values: Float32Array, words: Int32Array, { bits, unit, limit, keep }: Rounding): number {
  const [step, factor] = [fround(unit), fround(1 / unit)]
  let most = 0
  for (let at = 0, shift = 0; at < values.length; at += words.length, shift += bits) {
    const piece = values.subarray(at, at + words.length)
    const loops = simdFor(piece.length, piece, words)?.loops
    const done = loops ? piece.length & ~3 : 0
    if (loops)
      most = Math.max(
        most,
        loops.packRounded(piece.byteOffset, words.byteOffset, done, factor, limit, shift, keep, step),
      )
    for (let i = done; i < piece.length; i++) {
      const whole = fround(Math.max(-limit, Math.min(limit, fround(piece[i]! * factor))) + ROUNDER) - ROUNDER
      most = Math.max(most, Math.abs(piece[i]!))
      words[i]! += whole << shift
      piece[i] = keep * piece[i]! - fround(whole * step)
    }
  }
  return most
}

/** Converts packed integers back to values in `into`. It overwrites `words`. */
export function unpack(words: Int32Array, into: Float32Array, { bits, unit }: Pick<Rounding, 'bits' | 'unit'>): void {
  const step = fround(unit)
  for (let at = 0; at < into.length; at += words.length) {
    const piece = into.subarray(at, at + words.length)
    const loops = simdFor(piece.length, piece, words)?.loops
    const done = loops ? piece.length & ~3 : 0
    loops?.unpackLowest(words.byteOffset, piece.byteOffset, done, bits, step)
    for (let i = done; i < piece.length; i++) {
      const whole = (words[i]! << (32 - bits)) >> (32 - bits)
      words[i] = (words[i]! - whole) >> bits
      piece[i] = whole * step
    }
  }
}
