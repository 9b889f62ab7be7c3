import { indexAt } from '../documents/corpus.ts'
import type { TokenSequence } from './token-sequence.ts'

const BLOCK = 1 << 16

/**
 * Returns a 52-bit hash of each document's tokens, by which copies are recognised: among a million documents, two
 * different ones collide with a chance of 1 in 9,000.
 * @param sizes the lengths of the consecutive documents, in tokens
 * @param isWanted selects documents by length. The others are not read, and get distinct negative numbers.
 */
export function hashDocuments(
  tokens: Pick<TokenSequence, 'read'>,
  sizes: readonly number[],
  seed: number,
  isWanted: (size: number) => boolean = () => true,
): Float64Array {
  const buffer = new Int32Array(BLOCK)
  let start = 0
  return new Float64Array(sizes.length).map((_, index) => {
    const size = sizes[index]!
    start += size
    if (!isWanted(size)) return -1 - index
    let low = seed ^ 0x243f6a88
    let high = size ^ Math.imul(seed, 0x13198a2f)
    for (let at = start - size; at < start; at += BLOCK) {
      const block = buffer.subarray(0, Math.min(BLOCK, start - at))
      tokens.read(at, block)
      for (const token of block) {
        low = mix(low + token, 0x9e3779b1)
        high = mix(high ^ low, 0x85ebca6b)
      }
    }
    return (high >>> 12) * 2 ** 32 + (low >>> 0)
  })
}

/** Derives new hashes from a seed. They are equal where the given ones are. */
export function rehash(hashes: readonly number[], seed: number): Float64Array {
  const read = (at: number, into: Int32Array): void => into.set([hashes[at / 2]! / 2 ** 26, hashes[at / 2]! % 2 ** 26])
  return hashDocuments(
    { read },
    hashes.map(() => 2),
    seed,
  )
}

function mix(value: number, factor: number): number {
  const product = Math.imul(value, factor)
  return product ^ (product >>> 15)
}

/**
 * Returns 1 for each hash that occurs earlier too, or among `known`. Sorting needs a fraction of the memory of a set.
 */
export function markRepeats(hashes: Float64Array, known: Iterable<number>): Uint8Array {
  const sorted = hashes.slice().sort()
  const isSeen = new Uint8Array(hashes.length)
  for (const hash of known) if (sorted[indexAt(sorted, hash)] === hash) isSeen[indexAt(sorted, hash)] = 1
  return new Uint8Array(hashes.length).map((_, i) => {
    const at = indexAt(sorted, hashes[i]!)
    const wasSeen = isSeen[at]!
    isSeen[at] = 1
    return wasSeen
  })
}
