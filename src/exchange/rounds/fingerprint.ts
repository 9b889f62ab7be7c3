import { simdFor } from '../../core/vectors/arena.ts'

/** The number of hashes that take the values in turns, because each step of one hash waits for its previous step. */
const LANES = 16

/**
 * Hashes a vector quickly, to tell who missed an averaging round; SHA-256 took a third of a round. The result differs
 * if one value does, and almost surely if several do. It is no protection against a peer that looks for a collision,
 * which could just as well send another's fingerprint.
 */
export function fingerprint(values: Float32Array): number {
  const { buffer, byteOffset, length } = values
  const words = new Int32Array(buffer, byteOffset, length)
  const simd = simdFor(0, values)
  const lanes = new Int32Array(LANES)
  const done = simd ? length - (length % LANES) : 0
  if (simd) {
    simd.loops.hashLanes(byteOffset, done, simd.scratch.byteOffset)
    lanes.set(new Int32Array(simd.scratch.buffer, simd.scratch.byteOffset, LANES))
  }
  for (let i = done; i < length; i++) lanes[i % LANES] = mixed(lanes[i % LANES]!, words[i]!)
  // Each of the two has all lanes, in another order.
  return (lanes.reduce(mixed, 0) >>> 0) * 2 ** 21 + (lanes.reduceRight(mixed, 0) >>> 11)
}

/** Mixes a word into a hash. The function is one to one in each argument. */
function mixed(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, 0x9e3779b1)
  return product ^ (product >>> 15)
}
