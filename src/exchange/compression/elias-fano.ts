import { MurmurError } from '../../core/errors.ts'

/**
 * Ascending places below `n` in about 2 + log2(n/k) bits each, half a bit more than the least possible, and of a length
 * that follows from their number k and n alone (Elias 1974; Fano 1971). Each place is split: the lower floor(log2(n/k))
 * bits as they are, then, for the rest, a bit at upper + rank. Both parts begin at a byte, lowest bit first.
 */
export function placesLength(k: number, n: number): number {
  if (k === 0) return 0
  const lower = lowerBits(k, n)
  return Math.ceil((k * lower) / 8) + Math.ceil(upperLength(k, n, lower) / 8)
}

/** @param places ascending, below `n` */
export function encodePlaces(places: Uint32Array, n: number): Uint8Array {
  const k = places.length
  const bytes = new Uint8Array(placesLength(k, n))
  const lower = lowerBits(k, n)
  const upperAt = 8 * Math.ceil((k * lower) / 8)
  const mask = 2 ** lower - 1
  for (let i = 0; i < k; i++) {
    const low = places[i]! & mask
    const first = i * lower
    let at = first >>> 3
    bytes[at]! |= low << (first & 7)
    for (let rest = low >>> (8 - (first & 7)); rest !== 0; rest >>>= 8) bytes[++at] = rest
    const bit = upperAt + (places[i]! >>> lower) + i
    bytes[bit >>> 3]! |= 1 << (bit & 7)
  }
  return bytes
}

/** @throws MurmurError `MESSAGE_INVALID` unless these are `k` ascending places below `n` */
export function decodePlaces(bytes: Uint8Array, k: number, n: number): Uint32Array {
  const places = new Uint32Array(k)
  const lower = lowerBits(k, n)
  const upperAt = 8 * Math.ceil((k * lower) / 8)
  const unit = 2 ** lower
  let found = 0
  let before = -1
  for (let at = upperAt / 8; at < bytes.length; at++) {
    for (let bits = bytes[at]!; bits !== 0; bits &= bits - 1) {
      const upper = 8 * at + 31 - Math.clz32(bits & -bits) - upperAt - found
      const place = upper * unit + (bitsFrom(bytes, found * lower, lower) & (unit - 1))
      if (found === k || place <= before || place >= n) throw invalidPlaces(k, n)
      places[found++] = place
      before = place
    }
  }
  if (found < k) throw invalidPlaces(k, n)
  return places
}

/** At least `count` bits, from the bit `first` on. */
function bitsFrom(bytes: Uint8Array, first: number, count: number): number {
  let at = first >>> 3
  let bits = bytes[at]! >>> (first & 7)
  for (let have = 8 - (first & 7); have < count; have += 8) bits |= bytes[++at]! << have
  return bits
}

function lowerBits(k: number, n: number): number {
  let bits = 0
  while (k > 0 && k * 2 ** (bits + 1) <= n) bits += 1
  return bits
}

function upperLength(k: number, n: number, lower: number): number {
  return Math.floor((n - 1) / 2 ** lower) + k
}

function invalidPlaces(k: number, n: number): MurmurError {
  return new MurmurError({ code: 'MESSAGE_INVALID', message: `Expected ${k} ascending places below ${n}` })
}
