import { copyBytes, unsharedCopy } from '../../core/bytes/copy-bytes.ts'
import type { Loops } from '../../core/simd/loops.ts'
import { type Simd, simdFor } from '../../core/vectors/arena.ts'
import { BOUND_BLOCK, type Codec, type Decoder, MAX_CHUNK_BYTES, notFinite, tooLong, tooShort } from './codec.ts'

const SCALE_BYTES = 4

/** How the values of one block are written, given the block's largest magnitude. */
export interface BlockFormat {
  /** The number of values that share a scale. `BOUND_BLOCK` must be a multiple of it. */
  block: number
  /** Returns the bytes that `count` values of one block take, without the scale. */
  bytesOf(count: number): number
  /** Writes `values[start..end)` from `bytes[at]` on. All are finite; `largest` is their largest magnitude. */
  encode(values: Float32Array, start: number, end: number, largest: number, bytes: Uint8Array, at: number): void
  /** Reads what `encode` wrote. Returns the index of the first value whose code no encoder writes, or -1. */
  decode(bytes: Uint8Array, at: number, largest: number, into: Float32Array, start: number, end: number): number
  /** Returns the largest possible |decoded - original| in a block with this largest magnitude. */
  boundOf(largest: number): number
  /**
   * The SIMD loops that do the same for vectors in WebAssembly memory, scales included. They stop at a block with
   * values that are not finite, or that `decode` has to look at, and return the index of its first value; otherwise -1.
   */
  loops?: { encode: LoopName<'encode'>; decode: LoopName<'decode'> }
}

type LoopName<Kind extends string> = Extract<keyof Loops, `${Kind}${'Int8' | 'Float16'}`>

/**
 * Builds a codec that quantizes block by block. Each block has its largest magnitude as a little-endian float32, and
 * then the values in units of it. A format must let that magnitude survive exactly, and encode decoded values to the
 * same bytes again. Otherwise the members of a group would end with different means.
 */
export function scaledBlocks(format: BlockFormat): Codec {
  const { block } = format
  const blockBytes = SCALE_BYTES + format.bytesOf(block)
  const chunkValues = Math.floor(MAX_CHUNK_BYTES / blockBytes) * block
  const encodedLength = (count: number) => {
    const rest = count % block
    return Math.floor(count / block) * blockBytes + (rest > 0 ? SCALE_BYTES + format.bytesOf(rest) : 0)
  }
  return {
    encodedLength,
    *encode(values) {
      const simd = format.loops && simdFor(0, values)
      for (let at = 0; at < values.length; at += chunkValues) {
        const end = Math.min(at + chunkValues, values.length)
        const length = encodedLength(end - at)
        yield simd
          ? encodeFast(simd, format.loops!.encode, values, at, end, length)
          : encodeBlocks(format, values, at, end, length)
      }
    },
    decoder: (into, errorBounds) => new ScaledBlocksDecoder(format, encodedLength(into.length), into, errorBounds),
  }
}

function encodeFast(
  { loops, scratch }: Simd,
  encode: LoopName<'encode'>,
  values: Float32Array,
  start: number,
  end: number,
  length: number,
): Uint8Array<ArrayBuffer> {
  const bad = loops[encode](values.byteOffset + 4 * start, end - start, scratch.byteOffset)
  if (bad >= 0) throw notFinite(start + bad)
  return unsharedCopy(scratch.subarray(0, length))
}

function encodeBlocks(
  format: BlockFormat,
  values: Float32Array,
  start: number,
  end: number,
  length: number,
): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(length)
  const view = new DataView(bytes.buffer)
  let out = 0
  for (let at = start; at < end; at += format.block) {
    const blockEnd = Math.min(at + format.block, end)
    const largest = largestMagnitude(values, at, blockEnd)
    view.setFloat32(out, largest, true)
    format.encode(values, at, blockEnd, largest, bytes, out + SCALE_BYTES)
    out += SCALE_BYTES + format.bytesOf(blockEnd - at)
  }
  return bytes
}

/** Returns the largest magnitude in a range. @throws MurmurError `VALUES_INVALID` if a value is not finite */
function largestMagnitude(values: Float32Array, start: number, end: number): number {
  let largest = 0
  let probe = 0
  for (let i = start; i < end; i++) {
    const value = values[i]!
    const magnitude = value < 0 ? -value : value
    if (magnitude > largest) largest = magnitude
    probe += value - value // NaN for NaN and infinity, else 0
  }
  if (probe !== 0) throw notFinite(start)
  return largest
}

class ScaledBlocksDecoder implements Decoder {
  readonly #format: BlockFormat
  readonly #expected: number
  readonly #into: Float32Array
  readonly #bounds: Float32Array | undefined
  readonly #simd: Simd | undefined
  /** Collects the bytes of a block that the end of a chunk has cut. */
  readonly #part: Uint8Array
  #partLength = 0
  #received = 0
  #at = 0

  constructor(format: BlockFormat, expected: number, into: Float32Array, bounds: Float32Array | undefined) {
    this.#format = format
    this.#expected = expected
    this.#into = into
    this.#bounds = bounds
    this.#simd = format.loops && simdFor(0, into)
    this.#part = new Uint8Array(SCALE_BYTES + format.bytesOf(format.block))
    bounds?.fill(0)
  }

  write(chunk: Uint8Array): void {
    this.#received += chunk.length
    if (this.#received > this.#expected) throw tooLong(this.#expected)
    let next = 0
    if (this.#partLength > 0) {
      next = Math.min(chunk.length, this.#blockLength() - this.#partLength)
      this.#part.set(chunk.subarray(0, next), this.#partLength)
      this.#partLength += next
      if (this.#partLength < this.#blockLength()) return
      this.#decodeBlocks(this.#part.subarray(0, this.#partLength), 0)
    }
    next = this.#decodeBlocks(chunk, next)
    this.#part.set(chunk.subarray(next))
    this.#partLength = chunk.length - next
  }

  /** Returns the number of values in the next block. */
  #blockCount(): number {
    return Math.min(this.#format.block, this.#into.length - this.#at)
  }

  /** Returns the number of bytes of the next block. */
  #blockLength(): number {
    return SCALE_BYTES + this.#format.bytesOf(this.#blockCount())
  }

  /** Decodes all complete blocks from `start` on. Returns where they end. */
  #decodeBlocks(bytes: Uint8Array, start: number): number {
    let next = start
    while (this.#simd) {
      const end = this.#decodeFast(this.#simd, bytes, next)
      if (end === next) break // the rest is short, or has blocks that the loop leaves alone
      next = end
    }
    for (let length = this.#blockLength(); next + length <= bytes.length; length = this.#blockLength()) {
      this.#decode(bytes, next, this.#blockCount())
      next += length
    }
    return next
  }

  /** Decodes whole blocks of the chunk from `next` on, as many as the scratch holds. Returns where they end. */
  #decodeFast({ loops, scratch }: Simd, chunk: Uint8Array, next: number): number {
    const { block, loops: names } = this.#format
    const blockBytes = this.#part.length
    const fitting = Math.floor(Math.min(chunk.length - next, scratch.length) / blockBytes)
    const blocks = Math.min(fitting, Math.floor((this.#into.length - this.#at) / block))
    if (blocks === 0) return next
    copyBytes(scratch, 0, chunk.subarray(next, next + blocks * blockBytes))
    const encoded = scratch.byteOffset
    const into = this.#into.byteOffset + 4 * this.#at
    const left = loops[names!.decode](encoded, into, blocks * block)
    const decoded = left < 0 ? blocks : left / block
    const view = new DataView(scratch.buffer, encoded)
    for (let i = 0; i < decoded; i++) this.#advance(view.getFloat32(i * blockBytes, true), block)
    return next + decoded * blockBytes
  }

  #decode(bytes: Uint8Array, at: number, count: number): void {
    const largest = new DataView(bytes.buffer, bytes.byteOffset + at).getFloat32(0, true)
    if (!(largest >= 0 && largest < Infinity)) throw notFinite(this.#at)
    const start = this.#at
    const bad = this.#format.decode(bytes, at + SCALE_BYTES, largest, this.#into, start, start + count)
    if (bad >= 0) throw notFinite(bad)
    this.#advance(largest, count)
  }

  /** Goes on to the next block, and notes the error bound of this one. */
  #advance(largest: number, count: number): void {
    if (this.#bounds) {
      const block = Math.floor(this.#at / BOUND_BLOCK)
      this.#bounds[block] = Math.max(this.#bounds[block]!, this.#format.boundOf(largest))
    }
    this.#at += count
  }

  end(): void {
    if (this.#received < this.#expected) throw tooShort(this.#received, this.#expected)
  }
}
