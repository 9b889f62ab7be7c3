import { copyBytes, unsharedCopy } from '../../core/bytes/copy-bytes.ts'
import { simdFor } from '../../core/vectors/arena.ts'
import { type Decoder, type Encoding, MAX_CHUNK_BYTES, notFinite, tooLong, tooShort } from './codec.ts'

const BLOCK = 64
const BLOCK_BYTES = 50
const SEED_BYTES = 4
const LEVELS = 31
const CHUNK_BLOCKS = Math.floor(MAX_CHUNK_BYTES / BLOCK_BYTES)
/** The upper 16 bits of 2^-100, below which a block counts as zeros, and of 2^120, above which decoding could overflow. */
const SCALES = { least: 0x0d80, most: 0x7b80 }
/** The bytes at the start of the scratch memory, where the SIMD loops hold the signs and one block. */
const WORK_BYTES = 2 * 4 * BLOCK
/** Adding this constant to a small number rounds that number to the nearest integer, ties to even. */
const ROUNDER = 1.5 * 2 ** 23

const work = new Float32Array(BLOCK)
const workBits = new Uint32Array(work.buffer)
const levels = new Uint8Array(BLOCK)
const single = new Float32Array(1)
const singleBits = new Uint32Array(single.buffer)

/**
 * A rotated code of 6.25 bits a value, for activations and their gradients (after TAH-Quant, arXiv:2506.01352). A few channels of a
 * pretrained model are thousands of times larger than the rest, which one scale would round to zero. Random signs and a Hadamard transform
 * spread them over their block of 64 values, which then keeps a relative error of about 2.5%, whatever its distribution.
 *
 * A message is the seed of the signs, then for each block the upper 16 bits of a float32 scale and 64 levels. Each of the 48 bytes holds
 * one level, and two bits of one of the last 16. The arithmetic is float32, and the same as in assembly/loops.ts.
 */
export const int6: Encoding = {
  encodedLength: count => SEED_BYTES + BLOCK_BYTES * Math.ceil(count / BLOCK),
  *encode(values) {
    const seed = seedOf(values)
    const signs = signsOf(seed)
    const header = new Uint8Array(SEED_BYTES)
    new DataView(header.buffer).setUint32(0, seed, true)
    yield header
    const whole = Math.floor(values.length / BLOCK) * BLOCK
    for (let at = 0; at < whole; at += CHUNK_BLOCKS * BLOCK)
      yield encodeBlocks(values.subarray(at, Math.min(whole, at + CHUNK_BLOCKS * BLOCK)), signs, at)
    if (whole < values.length) yield encodeBlocks(values.subarray(whole), signs, whole)
  },
  decoder: into => new Int6Decoder(into),
}

/** Derives the seed of the signs from the values, so that a recurring token does not get the same error every time. */
function seedOf(values: Float32Array): number {
  let seed = values.length
  for (let i = 0; i < values.length; i += Math.ceil(values.length / BLOCK)) {
    single[0] = values[i]!
    seed = mix(seed ^ singleBits[0]!)
  }
  return seed >>> 0
}

function mix(value: number): number {
  const product = Math.imul(value ^ (value >>> 16), 0x9e3779b1)
  return Math.imul(product ^ (product >>> 15), 0x85ebca6b)
}

const signsOf = (seed: number): Float32Array =>
  Float32Array.from({ length: BLOCK }, (_, i) => (mix(mix(seed) + i) < 0 ? -1 : 1))

function scaleOf(upperBits: number): number {
  singleBits[0] = upperBits << 16
  return single[0]!
}

/** Applies the Hadamard transform to `work`, in place. Applied twice, it multiplies by 64. */
function transform(): void {
  for (let apart = 1; apart < BLOCK; apart *= 2) {
    for (let i = 0; i < BLOCK; i++) {
      if (i & apart) continue
      const [a, b] = [work[i]!, work[i + apart]!]
      work[i] = a + b
      work[i + apart] = a - b
    }
  }
}

/** Encodes values, and pads the last block with zeros. `first` is their index in the message, for errors. */
function encodeBlocks(values: Float32Array, signs: Float32Array, first: number): Uint8Array<ArrayBuffer> {
  const blocks = Math.ceil(values.length / BLOCK)
  const simd = values.length % BLOCK === 0 ? simdFor(0, values) : undefined
  if (simd) {
    const { loops, scratch } = simd
    new Float32Array(scratch.buffer, scratch.byteOffset, BLOCK).set(signs)
    const bad = loops.encodeInt6(values.byteOffset, blocks, scratch.byteOffset, scratch.byteOffset + WORK_BYTES)
    if (bad >= 0) throw notFinite(first + bad * BLOCK)
    return unsharedCopy(scratch.subarray(WORK_BYTES, WORK_BYTES + blocks * BLOCK_BYTES))
  }
  const bytes = new Uint8Array(blocks * BLOCK_BYTES)
  for (let block = 0, at = 0; block < blocks; block++, at += BLOCK_BYTES) {
    for (let i = 0; i < BLOCK; i++) work[i] = ((values[block * BLOCK + i] ?? 0) * signs[i]!) / BLOCK
    transform()
    const above = workBits.reduce((most, bits) => Math.max(most, (bits >>> 16) & 0x7fff), 0) + 1
    if (above > SCALES.most) throw notFinite(first + block * BLOCK)
    const scale = above < SCALES.least ? 0 : above
    const inverse = scale === 0 ? 0 : Math.fround(LEVELS / scaleOf(scale))
    for (let i = 0; i < BLOCK; i++) levels[i] = Math.fround(Math.fround(work[i]! * inverse) + ROUNDER) - ROUNDER + 32
    bytes[at] = scale
    bytes[at + 1] = scale >> 8
    for (let i = 0; i < 48; i++) bytes[at + 2 + i] = levels[i]! | ((levels[48 + (i % 16)]! >> (2 * (i >> 4))) << 6)
  }
  return bytes
}

/** Fills `into` from whole blocks, the last of which may hold more values than it has room for. */
function decodeBlocks(bytes: Uint8Array, signs: Float32Array, into: Float32Array, first: number): void {
  const simd = simdFor(0, into)
  const fast = simd ? Math.floor(into.length / BLOCK) : 0
  if (simd) {
    const { loops, scratch } = simd
    new Float32Array(scratch.buffer, scratch.byteOffset, BLOCK).set(signs)
    copyBytes(scratch, WORK_BYTES, bytes)
    const bad = loops.decodeInt6(scratch.byteOffset + WORK_BYTES, fast, scratch.byteOffset, into.byteOffset)
    if (bad >= 0) throw notFinite(first + bad * BLOCK)
  }
  for (let start = fast * BLOCK, at = fast * BLOCK_BYTES; start < into.length; start += BLOCK, at += BLOCK_BYTES) {
    const scale = bytes[at]! | (bytes[at + 1]! << 8)
    if (scale > SCALES.most) throw notFinite(first + start)
    levels.fill(0)
    for (let i = 0; i < 48; i++) {
      levels[i] = bytes[at + 2 + i]! & 63
      levels[48 + (i % 16)]! |= (bytes[at + 2 + i]! >> 6) << (2 * (i >> 4))
    }
    const step = Math.fround(scaleOf(scale) / LEVELS)
    for (let i = 0; i < BLOCK; i++) work[i] = (levels[i]! - 32) * step
    transform()
    for (let i = 0; i < Math.min(BLOCK, into.length - start); i++) into[start + i] = work[i]! * signs[i]!
  }
}

class Int6Decoder implements Decoder {
  readonly #into: Float32Array
  readonly #expected: number
  /** Collects the seed, or a block that the end of a chunk has cut. */
  readonly #part = new Uint8Array(BLOCK_BYTES)
  #partLength = 0
  #signs: Float32Array | undefined
  #received = 0
  #at = 0

  constructor(into: Float32Array) {
    this.#into = into
    this.#expected = int6.encodedLength(into.length)
  }

  write(chunk: Uint8Array): void {
    this.#received += chunk.length
    if (this.#received > this.#expected) throw tooLong(this.#expected)
    for (let rest = chunk; rest.length > 0; ) rest = rest.subarray(this.#take(rest))
  }

  /** Decodes or buffers the first of these bytes, and returns how many it has used. */
  #take(bytes: Uint8Array): number {
    if (this.#signs && this.#partLength === 0 && bytes.length >= BLOCK_BYTES) {
      const length = BLOCK_BYTES * Math.min(CHUNK_BLOCKS, Math.floor(bytes.length / BLOCK_BYTES))
      this.#decode(bytes.subarray(0, length), this.#signs)
      return length
    }
    const size = this.#signs ? BLOCK_BYTES : SEED_BYTES
    const taken = bytes.subarray(0, size - this.#partLength)
    this.#part.set(taken, this.#partLength)
    this.#partLength = (this.#partLength + taken.length) % size
    if (this.#partLength > 0) return taken.length
    if (this.#signs) this.#decode(this.#part, this.#signs)
    else this.#signs = signsOf(new DataView(this.#part.buffer).getUint32(0, true))
    return taken.length
  }

  #decode(bytes: Uint8Array, signs: Float32Array): void {
    const into = this.#into.subarray(this.#at, this.#at + (bytes.length / BLOCK_BYTES) * BLOCK)
    decodeBlocks(bytes, signs, into, this.#at)
    this.#at += into.length
  }

  end(): void {
    if (this.#received < this.#expected) throw tooShort(this.#received, this.#expected)
  }
}
