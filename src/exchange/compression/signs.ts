import { type Decoder, type Encoding, notFinite, tooLong, tooShort } from './codec.ts'

/** The number of values that share a magnitude, which adds an eighth of a bit to each. */
const BLOCK = 256
const MAGNITUDE_BYTES = 4
/** The number of values in a chunk, which take 36 KiB. */
const CHUNK_VALUES = 1024 * BLOCK

const encodedLength = (count: number): number => MAGNITUDE_BYTES * Math.ceil(count / BLOCK) + Math.ceil(count / 8)

/**
 * The 1-bit encoding. Each block of 256 values has their mean magnitude as a little-endian float32, and then a bit for
 * each value, lowest first, which is set if it is negative (Karimireddy et al. 2019, arXiv:1901.09847). For normally
 * distributed values it preserves 64% of the sum of squares.
 */
export const signs: Encoding = {
  encodedLength,
  *encode(values) {
    for (let start = 0; start < values.length; start += CHUNK_VALUES) {
      const chunk = values.subarray(start, start + CHUNK_VALUES)
      const bytes = new Uint8Array(encodedLength(chunk.length))
      const view = new DataView(bytes.buffer)
      for (let at = 0; at < chunk.length; at += BLOCK) {
        const place = encodedLength(at)
        const magnitude = writeSigns(chunk.subarray(at, at + BLOCK), bytes.subarray(place + MAGNITUDE_BYTES))
        if (!Number.isFinite(magnitude)) throw notFinite(start + at)
        view.setFloat32(place, magnitude, true)
      }
      yield bytes
    }
  },
  decoder: into => new SignsDecoder(into),
}

/** Sets the bit of each negative value, and returns the block's mean magnitude. */
function writeSigns(block: Float32Array, bits: Uint8Array): number {
  let sum = 0
  for (let i = 0; i < block.length; i++) {
    sum += Math.abs(block[i]!)
    bits[i >> 3]! |= Number(block[i]! < 0) << (i & 7)
  }
  return sum / block.length
}

class SignsDecoder implements Decoder {
  readonly #into: Float32Array
  readonly #bytes: Uint8Array
  #received = 0
  #decoded = 0

  constructor(into: Float32Array) {
    this.#into = into
    this.#bytes = new Uint8Array(encodedLength(into.length))
  }

  write(chunk: Uint8Array): void {
    if (this.#received + chunk.length > this.#bytes.length) throw tooLong(this.#bytes.length)
    this.#bytes.set(chunk, this.#received)
    this.#received += chunk.length
    const view = new DataView(this.#bytes.buffer)
    for (;;) {
      const block = this.#into.subarray(this.#decoded, this.#decoded + BLOCK)
      if (block.length === 0 || encodedLength(this.#decoded + block.length) > this.#received) return
      const place = encodedLength(this.#decoded)
      const magnitude = view.getFloat32(place, true)
      if (!(magnitude >= 0 && magnitude < Infinity)) throw notFinite(this.#decoded)
      const bits = this.#bytes.subarray(place + MAGNITUDE_BYTES)
      for (let i = 0; i < block.length; i++) block[i] = magnitude * (1 - 2 * ((bits[i >> 3]! >> (i & 7)) & 1))
      this.#decoded += block.length
    }
  }

  end(): void {
    if (this.#received < this.#bytes.length) throw tooShort(this.#received, this.#bytes.length)
  }
}
