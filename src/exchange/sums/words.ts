import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { type Decoder, MAX_CHUNK_BYTES, tooLong, tooShort } from '../compression/codec.ts'
import type { WireFormat } from '../compression/wire-format.ts'

// Averaging rounds carry vectors of floats. Sums put 32-bit integers into the same memory, which must never be read as
// floats on the way.

export const wordsOf = ({ buffer, byteOffset, byteLength }: ArrayBufferView): Int32Array =>
  new Int32Array(buffer, byteOffset, byteLength / 4)

export const floatsOf = ({ buffer, byteOffset, byteLength }: ArrayBufferView): Float32Array =>
  new Float32Array(buffer, byteOffset, byteLength / 4)

/**
 * Adds or subtracts little-endian words modulo 2^32. @param at the offset in bytes, since a stream may be cut inside a
 * word
 */
export function addWords(words: Int32Array, at: number, bytes: Uint8Array, sign: 1 | -1 = 1): void {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const head = Math.min(bytes.length, -at & 3)
  const [first, count] = [Math.ceil(at / 4), (bytes.length - head) >> 2]
  const whole = words.subarray(first, first + count)
  for (let i = 0; i < count; i++) whole[i] = (whole[i]! + Math.imul(sign, view.getInt32(head + 4 * i, true))) | 0
  const addByte = (i: number): void => {
    words[Math.floor((at + i) / 4)]! += sign * (bytes[i]! << (8 * ((at + i) % 4)))
  }
  for (let i = 0; i < head; i++) addByte(i)
  for (let i = head + 4 * count; i < bytes.length; i++) addByte(i)
}

export const rawWords = wordFormat((into, at, chunk) => rawBytes(into).set(chunk, at))

/** Receives `rawWords` on top of what is there, so that an owner needs no buffer for each sender. */
export const addedWords = wordFormat((into, at, chunk) => addWords(wordsOf(into), at, chunk))

function wordFormat(take: (into: Float32Array, at: number, chunk: Uint8Array) => void): WireFormat {
  function* encode(values: Float32Array): Generator<Uint8Array<ArrayBuffer>> {
    const bytes = rawBytes(values)
    for (let at = 0; at < bytes.length; at += MAX_CHUNK_BYTES) yield bytes.slice(at, at + MAX_CHUNK_BYTES)
  }
  function decoder(into: Float32Array): Decoder {
    let received = 0
    return {
      write(chunk) {
        if (received + chunk.length > into.byteLength) throw tooLong(into.byteLength)
        take(into, received, chunk)
        received += chunk.length
      },
      end() {
        if (received < into.byteLength) throw tooShort(received, into.byteLength)
      },
    }
  }
  return { name: 'words', encoding: { encodedLength: count => 4 * count, encode, decoder } }
}
