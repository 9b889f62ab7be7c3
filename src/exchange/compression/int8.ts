import { BOUND_BLOCK } from './codec.ts'
import { scaledBlocks } from './scaled-blocks.ts'

/**
 * The number of values that share a scale, whose 4 bytes cost 1.6%. The block of 8-bit optimizers, 4096 (Dettmers et
 * al. 2022, arXiv:2110.02861), would save 1.5% of the bytes. But the error is proportional to the block's largest
 * value, and a transformer's parameters differ by orders of magnitude between rows (embeddings, biases, layer-norm
 * gains). A small block prevents one outlier from erasing its neighbours.
 */
const BLOCK = BOUND_BLOCK
const LEVELS = 127
/** What single precision may add to the error, relative to the largest value: 1.5 x 2^-23 by three roundings. */
const ROUNDING = 2 ** -22
/** A block whose largest magnitude is below this is multiplied by `LIFT` first, or its inverse might be infinite. */
const TINY = 2 ** -60
const LIFT = 2 ** 64
/** The scale above which decoded values are checked: the byte -128, which no encoder writes, could overflow there. */
const SAFE = 2 ** 127
/** Adding this constant to a number of magnitude below 2^22 rounds it to the nearest integer, ties to even. */
const ROUNDER = 1.5 * 2 ** 23
/** Splits a double into its first 16 bits and the rest (Dekker 1971). */
const SPLITTER = 2 ** 37 + 1

/**
 * The 8-bit codec. Each block of 256 values has its largest magnitude m as a little-endian float32, and then for each
 * value a signed byte q, which means q m / 127. It rounds to nearest, so |error| <= m / 254. Zeros and the block's
 * largest value survive exactly, so coding is idempotent.
 *
 * Both peers must decode to the same bits, so the arithmetic is fixed: float32 throughout, and the same here as in
 * assembly/loops.ts, which serves the vectors in WebAssembly memory.
 */
export const int8 = scaledBlocks({
  block: BLOCK,
  bytesOf: count => count,
  encode(values, start, end, largest, bytes, at) {
    const lift = largest < TINY ? LIFT : 1
    const inverse = largest === 0 ? 0 : Math.fround(LEVELS / (largest * lift))
    for (let i = start; i < end; i++) {
      bytes[at++] = Math.fround(Math.fround(values[i]! * lift * inverse) + ROUNDER) - ROUNDER
    }
  },
  decode(bytes, at, largest, into, start, end) {
    const [high, low] = termsOf(largest)
    for (let i = start; i < end; i++) {
      const q = (bytes[at++]! << 24) >> 24
      into[i] = q * high + Math.fround(q * low)
      if (largest > SAFE && !Number.isFinite(into[i])) return i
    }
    return -1
  },
  boundOf: largest => largest * (0.5 / LEVELS + ROUNDING),
  loops: { encode: 'encodeInt8', decode: 'decodeInt8' },
})

/**
 * Splits the step between two levels, m / 127, into two terms that a byte multiplies without a loss that counts. The
 * first has 16 bits, so its product is exact, and 127 times their sum is m again. For the tiniest numbers, whose terms
 * would vanish, it returns the step in double precision.
 */
function termsOf(largest: number): readonly [high: number, low: number] {
  const step = largest / LEVELS
  if (largest < TINY) return [step, 0]
  const spread = SPLITTER * step
  const high = spread - (spread - step)
  return [high, Math.fround(step - high)]
}
