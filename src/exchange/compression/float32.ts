import { copyBytes, unsharedCopy } from '../../core/bytes/copy-bytes.ts'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { allFinite } from '../../core/vectors/vector.ts'
import {
  type Codec,
  type Decoder,
  MAX_CHUNK_BYTES,
  notFinite,
  requireLittleEndian,
  tooLong,
  tooShort,
} from './codec.ts'

const CHUNK_VALUES = MAX_CHUNK_BYTES / 4

/** The lossless codec, which sends the values' own bytes: IEEE 754 single precision, little-endian. */
export const float32: Codec = {
  lossless: true,
  encodedLength: count => count * 4,
  *encode(values) {
    for (const view of float32Views(values)) yield unsharedCopy(view)
  },
  decoder(into, errorBounds) {
    requireLittleEndian()
    errorBounds?.fill(0)
    return new Float32Decoder(into)
  },
}

/**
 * Yields the chunks of `float32` as views of the values, for a reader that copies them anyway.
 * @throws MurmurError `VALUES_INVALID`
 */
export function* float32Views(values: Float32Array): Generator<Uint8Array> {
  requireLittleEndian()
  for (let at = 0; at < values.length; at += CHUNK_VALUES) {
    const part = values.subarray(at, at + CHUNK_VALUES)
    requireFinite(part, at)
    yield rawBytes(part)
  }
}

class Float32Decoder implements Decoder {
  readonly #into: Float32Array
  readonly #bytes: Uint8Array
  #received = 0
  #checked = 0

  constructor(into: Float32Array) {
    this.#into = into
    this.#bytes = rawBytes(into)
  }

  write(chunk: Uint8Array): void {
    if (this.#received + chunk.length > this.#bytes.length) throw tooLong(this.#bytes.length)
    copyBytes(this.#bytes, this.#received, chunk)
    this.#received += chunk.length
    const whole = Math.floor(this.#received / 4)
    requireFinite(this.#into.subarray(this.#checked, whole), this.#checked)
    this.#checked = whole
  }

  end(): void {
    if (this.#received < this.#bytes.length) throw tooShort(this.#received, this.#bytes.length)
  }
}

function requireFinite(values: Float32Array, at: number): void {
  if (!allFinite(values)) throw notFinite(at + values.findIndex(value => !Number.isFinite(value)))
}
