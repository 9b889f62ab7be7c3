import { simdFor } from '../../core/vectors/arena.ts'
import type { Moments, ParameterHost } from '../../core/vectors/parameters.ts'
import { blend, dotProduct, sumOfSquares } from '../../core/vectors/vector.ts'

// Codes Adam's moments, which sites share, in a byte each: the logarithm of the second moment, then the first as a
// multiple of the second's root. So whatever bytes arrive, the second moment is positive and finite, and Adam's step is
// bounded.

/** The top 10 bits of a float32 count half octaves. Code 0 stands for 2^-96 and code 255 for 1.5 * 2^31. */
const SHIFT = 22
const LOWEST = 2 * (127 - 96)
const SQUARES = new Float32Array(Uint32Array.from({ length: 256 }, (_, code) => (code + LOWEST) << SHIFT).buffer)
const ROOTS = SQUARES.map(Math.sqrt)

/** The number of codes for each unit of the first moment over the second's root. The largest ratio is about four. */
const PER_RATIO = 32
const ZERO_RATIO = 128

/** The number of values decoded at a time. They stay in the processor's cache, and their squared codes fit 32 bits. */
const BLOCK = 4096

/** How large moments are, for comparing one site's with another's. */
export interface MomentSize {
  /** The mean of the second moment. */
  second: number
  /** The root mean square of the first moment. */
  first: number
  /** The root mean square of the first moment over the second's root, which is Adam's step in learning rates. */
  step: number
}

/** Encodes both moments into `codes`, which is twice as long as one: the second moment, and then the first. */
export function encodeMoments({ first, second }: Moments, codes: Uint8Array): void {
  const { length } = second
  const simd = simdFor(0, first, second, codes)
  const done = simd ? length & ~3 : 0
  simd?.loops.packMoments(first.byteOffset, second.byteOffset, done, codes.byteOffset, codes.byteOffset + length)
  const bits = new Int32Array(second.buffer, second.byteOffset, length)
  const clamped = new Uint8ClampedArray(codes.buffer, codes.byteOffset, 2 * length)
  for (let i = done; i < length; i++) {
    clamped[i] = (((bits[i]! >> (SHIFT - 1)) + 1) >> 1) - LOWEST
    clamped[length + i] = ZERO_RATIO + (Math.fround((PER_RATIO * first[i]!) / ROOTS[clamped[i]!]!) || 0)
  }
}

/** Makes codes stand for a first moment of zero, as where a site withholds it. */
export function clearFirstMoment(codes: Uint8Array): void {
  codes.fill(ZERO_RATIO, codes.length / 2)
}

/** Computes with coded moments block by block, so that no decoded copy of a shard is needed. */
export class MomentDecoder {
  readonly #block: Moments
  readonly #ones: Float32Array

  constructor(host: Pick<ParameterHost, 'allocate'>) {
    const memory = host.allocate(3 * BLOCK)
    this.#block = { first: memory.subarray(0, BLOCK), second: memory.subarray(BLOCK, 2 * BLOCK) }
    this.#ones = memory.subarray(2 * BLOCK).fill(1)
  }

  sizeOf(codes: Uint8Array): MomentSize {
    const length = codes.length / 2
    let [first, second, step] = [0, 0, 0]
    for (let at = 0; at < length; at += BLOCK) {
      const block = this.#decode(codes, at)
      first += sumOfSquares(block.first)
      second += this.sum(block.second)
      step += block.squaredCodes
    }
    return { second: second / length, first: Math.sqrt(first / length), step: Math.sqrt(step / length) / PER_RATIO }
  }

  /** Adds the decoded moments to `into`, each times its factor. */
  add(codes: Uint8Array, factors: Record<keyof Moments, number>, into: Moments): void {
    for (let at = 0; at < codes.length / 2; at += BLOCK) {
      const block = this.#decode(codes, at)
      blend(into.first.subarray(at, at + BLOCK), 1, block.first, factors.first)
      blend(into.second.subarray(at, at + BLOCK), 1, block.second, factors.second)
    }
  }

  sum(values: Float32Array): number {
    let sum = 0
    for (let at = 0; at < values.length; at += BLOCK) {
      const block = values.subarray(at, at + BLOCK)
      sum += dotProduct(block, this.#ones.subarray(0, block.length))
    }
    return sum
  }

  #decode(codes: Uint8Array, at: number): Moments & { squaredCodes: number } {
    const count = Math.min(BLOCK, codes.length / 2 - at)
    const [squares, ratios] = [codes.subarray(at), codes.subarray(codes.length / 2 + at)]
    const [first, second] = [this.#block.first.subarray(0, count), this.#block.second.subarray(0, count)]
    const simd = simdFor(0, first, codes)
    const done = simd ? count & ~3 : 0
    let squaredCodes =
      simd?.loops.unpackMoments(squares.byteOffset, ratios.byteOffset, done, first.byteOffset, second.byteOffset) ?? 0
    for (let i = done; i < count; i++) {
      const ratio = ratios[i]! - ZERO_RATIO
      second[i] = SQUARES[squares[i]!]!
      first[i] = (ratio / PER_RATIO) * ROOTS[squares[i]!]!
      squaredCodes += ratio * ratio
    }
    return { first, second, squaredCodes }
  }
}
