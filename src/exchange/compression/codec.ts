import { MurmurError } from '../../core/errors.ts'

/** A way to turn a vector into bytes. Code that needs values to come out about as they went in asks for a `Codec`. */
export interface Encoding {
  /** Returns the exact number of bytes of `count` encoded values, which both sides know before a byte is sent. */
  encodedLength(count: number): number
  /**
   * Encodes in order, in chunks of at most `MAX_CHUNK_BYTES`. Each chunk is a fresh buffer: a transport may still hold
   * it when the next one is made, and a sender may free it. `values` must not change meanwhile.
   * @throws MurmurError `VALUES_INVALID` if a value is NaN or infinite
   */
  encode(values: Float32Array): Generator<Uint8Array<ArrayBuffer>>
  /**
   * Returns a decoder that fills `into`. It takes the encoded bytes in chunks that may be cut anywhere.
   * @param errorBounds if given, receives for each block of `BOUND_BLOCK` values the largest possible absolute error.
   * It is complete after `end`. Its length is `boundsLength(into.length)`.
   */
  decoder(into: Float32Array, errorBounds?: Float32Array): Decoder
}

/**
 * An encoding that preserves every value, such as a parameter, within an error bound. It is a projection: decoding and
 * encoding again gives the same bytes, so a peer that decodes what it sent knows exactly what its partner knows.
 */
export interface Codec extends Encoding {
  /** Whether values come out exactly as they went in. */
  readonly lossless?: true
  readonly deltasOnly?: false
}

/**
 * An encoding for deltas only: most values come out as 0, which would be nonsense for parameters. It is a contraction,
 * ||x - C(x)|| < ||x|| unless x = 0 (for random-k, in expectation), so what it leaves out can be sent later: see
 * `error-feedback.ts`.
 */
export interface DeltaCodec extends Encoding {
  readonly deltasOnly: true
}

export interface Decoder {
  /**
   * Decodes the next chunk. It must not retain the chunk, whose memory may be freed afterwards.
   * @throws MurmurError `MESSAGE_INVALID` if more bytes come than encode `into.length` values; `VALUES_INVALID` if a
   * value is NaN or infinite
   */
  write(chunk: Uint8Array): void
  /** @throws MurmurError `MESSAGE_INVALID` if bytes are missing */
  end(): void
}

/** The most bytes in a chunk, which is one yamux frame. Larger chunks move no faster, and stall other streams. */
export const MAX_CHUNK_BYTES = 64 * 1024

/** The number of values that share one error bound. */
export const BOUND_BLOCK = 256

export function boundsLength(count: number): number {
  return Math.ceil(count / BOUND_BLOCK)
}

export function notFinite(at: number): MurmurError {
  return new MurmurError({ code: 'VALUES_INVALID', message: `Expected finite values, got NaN or infinity at ${at}` })
}

export function tooLong(expected: number): MurmurError {
  return new MurmurError({ code: 'MESSAGE_INVALID', message: `Expected ${expected} encoded bytes, got more` })
}

export function tooShort(received: number, expected: number): MurmurError {
  return new MurmurError({
    code: 'MESSAGE_INVALID',
    message: `Expected ${expected} encoded bytes, got ${received}`,
  })
}

const IS_LITTLE_ENDIAN = new Uint8Array(new Uint16Array([1]).buffer)[0] === 1

/** Throws on a big-endian machine. The wire is little-endian, and typed arrays go onto it as they are. */
export function requireLittleEndian(): void {
  if (IS_LITTLE_ENDIAN) return
  throw new MurmurError({ code: 'BACKEND_UNAVAILABLE', message: 'Big-endian machines are not supported' })
}
