import { MurmurError } from '../../core/errors.ts'

/**
 * Returns the bytes that the Elias-Fano code needs for `k` ascending indices (*places*) below `n` (Elias 1974; Fano
 * 1971). It takes about 2 + log2(n/k) bits for each, half a bit more than the least possible. Each index is split. Its
 * lower floor(log2(n/k)) bits are stored as they are. For its upper bits, the bit at upper + rank is set in a second
 * section. Both sections begin at a byte, lowest bit first.
 */
export function placesLength(k: number, n: number): number {
  if (k === 0) return 0
  const lower = lowerBits(k, n)
  return Math.ceil((k * lower) / 8) + Math.ceil(upperLength(k, n, lower) / 8)
}

/** Encodes indices, which must be ascending and below `n`. */
export function encodePlaces(places: Uint32Array, n: number): Uint8Array {
  const k = places.length
  const length = placesLength(k, n)
  const words = wordsFor(length)
  const lower = lowerBits(k, n)
  const upperAt = 8 * Math.ceil((k * lower) / 8)
  const mask = (2 ** lower - 1) | 0
  for (let i = 0, first = 0; i < k; i++, first += lower) {
    const low = places[i]! & mask
    words[first >>> 5]! |= low << first
    words[(first >>> 5) + 1]! |= (low >>> 1) >>> ~first
    const bit = upperAt + (places[i]! >>> lower) + i
    words[bit >>> 5]! |= 1 << bit
  }
  return new Uint8Array(words.buffer, 0, length)
}

/**
 * Decodes what `encodePlaces` wrote.
 * @throws MurmurError `MESSAGE_INVALID` unless these are `k` ascending indices below `n`
 */
export function decodePlaces(bytes: Uint8Array, k: number, n: number): Uint32Array {
  const places = new Uint32Array(k)
  const words = wordsFor(bytes.length)
  new Uint8Array(words.buffer).set(bytes)
  const lower = lowerBits(k, n)
  const upperAt = 8 * Math.ceil((k * lower) / 8)
  const mask = (2 ** lower - 1) | 0
  const highest = (n - 1) >>> lower
  let found = 0
  let before = -1
  for (let at = upperAt >>> 5, wanted = -1 << upperAt; at < words.length; at++, wanted = -1) {
    for (let bits = words[at]! & wanted; bits !== 0; bits &= bits - 1) {
      const upper = (32 * at + 31 - Math.clz32(bits & -bits) - upperAt - found) | 0
      const first = found * lower
      const low = (words[first >>> 5]! >>> first) | ((words[(first >>> 5) + 1]! << 1) << ~first)
      const place = ((upper << lower) | (low & mask)) >>> 0
      if (found === k || upper > highest || place <= before || place >= n) throw invalidPlaces(k, n)
      places[found++] = place
      before = place
    }
  }
  if (found < k) throw invalidPlaces(k, n)
  return places
}

/**
 * Allocates room for these bytes and a spare word, so that lower bits can always span two words, without a branch.
 * Shifts count modulo 32: a shift by 1 and then by `~first` shifts by the bits that are left in the word.
 */
const wordsFor = (bytes: number): Int32Array<ArrayBuffer> => new Int32Array(Math.ceil(bytes / 4) + 1)

export function lowerBits(k: number, n: number): number {
  let bits = 0
  for (let doubled = 2 * k; k > 0 && doubled <= n; doubled *= 2) bits += 1
  return bits
}

function upperLength(k: number, n: number, lower: number): number {
  return Math.floor((n - 1) / 2 ** lower) + k
}

export function invalidPlaces(k: number, n: number): MurmurError {
  return new MurmurError({ code: 'MESSAGE_INVALID', message: `Expected ${k} ascending places below ${n}` })
}
