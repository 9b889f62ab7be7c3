import { BOUND_BLOCK } from './codec.ts'
import { scaledBlocks } from './scaled-blocks.ts'

/** The half to which a block's largest magnitude is scaled: the largest power of two, for the most room below. */
const UNIT = 2 ** 15
/** The largest error relative to that magnitude: half a unit in the last of 11 bits, plus what float32 adds. */
const ROUNDING = 2 ** -12 + 2 ** -23

/** One half precision number and a view of its bits, for conversions. */
const half = new Float16Array(1)
const bits = new Uint16Array(half.buffer)

/**
 * The 16-bit codec. Each block of 256 values has its largest magnitude m as a little-endian float32, and then for each
 * value an IEEE 754 half precision number h, which means m h / 2^15. Plain halves would turn what exceeds 65504 into
 * infinity, and deltas, which are often below 6e-5, into subnormals of few bits. With a scale for each block neither
 * can happen: values down to m / 2^29 retain 11 bits. The scales cost 0.8%.
 *
 * The error is at most 2^-11 |value|, and at most m / 4096, which is the bound that the decoder reports. The arithmetic
 * is float32 throughout, like that of the loops in assembly/loops.ts.
 */
export const float16 = scaledBlocks({
  block: BOUND_BLOCK,
  bytesOf: count => 2 * count,
  encode(values, start, end, largest, bytes, at) {
    for (let i = start; i < end; i++) {
      half[0] = Math.fround(values[i]! / (largest || 1)) * UNIT
      bytes[at++] = bits[0]! & 0xff
      bytes[at++] = bits[0]! >> 8
    }
  },
  decode(bytes, at, largest, into, start, end) {
    for (let i = start; i < end; i++, at += 2) {
      bits[0] = bytes[at]! | (bytes[at + 1]! << 8)
      const units = half[0]!
      if (!(Math.abs(units) <= UNIT)) return i
      into[i] = largest * (units / UNIT)
    }
    return -1
  },
  boundOf: largest => largest * ROUNDING,
  loops: { encode: 'encodeFloat16', decode: 'decodeFloat16' },
})
