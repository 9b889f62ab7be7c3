import { copyBytes } from '../../core/bytes/copy-bytes.ts'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { type Simd, simdFor } from '../../core/vectors/arena.ts'

// Loops over the *unsent change* of `sparse` averaging: what a site has learned but not published yet. It is stored in
// bfloat16, the upper half of a float32, to save memory.

/** Half of bfloat16's last bit, in the bits of a float32. Adding it before truncating rounds to nearest. */
export const HALF = 0x8000

export const bitsOf = ({ buffer, byteOffset, length }: Float32Array): Int32Array =>
  new Int32Array(buffer, byteOffset, length)

export function newUnsent(length: number, allocate: (length: number) => Float32Array): Uint16Array {
  const { buffer, byteOffset } = allocate(Math.ceil(length / 2))
  return new Uint16Array(buffer, byteOffset, length)
}

/** Returns the address at which the SIMD loops can read these values: in place, or in a copy. */
function addressOf(values: ArrayBufferView, simd: Simd, room: ArrayBufferView = simd.scratch): number {
  if (simdFor(0, values) === simd) return values.byteOffset
  copyBytes(rawBytes(room), 0, rawBytes(values))
  return room.byteOffset
}

/** Converts at most a chunk of the unsent change from bfloat16 to float32. */
export function widen(unsent: Uint16Array, into: Float32Array): void {
  const [simd, bits] = [simdFor(0, into), bitsOf(into)]
  const whole = simd ? into.length & ~3 : 0
  simd?.loops.expandHalves(addressOf(unsent, simd), into.byteOffset, whole, true)
  for (let i = whole; i < bits.length; i++) bits[i] = unsent[i]! << 16
}

const one = new Float32Array(1)
const oneBits = bitsOf(one)

/** Converts one value from bfloat16 to float32. */
export function widened(half: number): number {
  oneBits[0] = half << 16
  return one[0]!
}

/** Computes target = values + share * unsent, for at most a chunk. */
export function addUnsent(target: Float32Array, values: Float32Array, unsent: Uint16Array, share: number): void {
  const simd = simdFor(0, target)
  const whole = simd ? target.length & ~3 : 0
  simd?.loops.addUnsent(target.byteOffset, addressOf(values, simd, target), addressOf(unsent, simd), whole, share)
  for (let i = whole; i < target.length; i++)
    target[i] = values[i]! + Math.fround(Math.fround(share) * widened(unsent[i]!))
}

/**
 * Converts at most a chunk of the unsent change from float32 to bfloat16.
 * @param dither the rounding offset, in [0, 1). A random one preserves changes below the resolution, on average.
 */
export function narrow(values: Float32Array, unsent: Uint16Array, dither = 1 / 2): void {
  const [simd, bits] = [simdFor(0, values), bitsOf(values)]
  const added = (2 * HALF * dither) | 0
  const whole = simd ? values.length & ~7 : 0
  if (simd) {
    const into = simdFor(0, unsent) === simd ? unsent : simd.scratch
    simd.loops.narrowUnsent(values.byteOffset, into.byteOffset, whole, added)
    if (into !== unsent) copyBytes(rawBytes(unsent), 0, simd.scratch.subarray(0, 2 * whole))
  }
  for (let i = whole; i < bits.length; i++) unsent[i] = (bits[i]! + added) >> 16
}
