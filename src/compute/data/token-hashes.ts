import type { TokenSequence } from './token-sequence.ts'

const BLOCK = 1 << 16

/**
 * A 52-bit hash of each document's tokens, by which copies are recognised: among a million documents, two different ones collide with a
 * chance of 1 in 9,000.
 * @param sizes of consecutive documents
 * @param isWanted the others are not read, and get distinct negative numbers
 */
export function hashDocuments(
  tokens: TokenSequence,
  sizes: readonly number[],
  seed: number,
  isWanted: (size: number) => boolean = () => true,
): Float64Array {
  const buffer = new Int32Array(BLOCK)
  let start = 0
  return Float64Array.from(sizes, (size, index) => {
    start += size
    if (!isWanted(size)) return -1 - index
    let [low, high] = [seed ^ 0x243f6a88, size ^ Math.imul(seed, 0x13198a2f)]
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

function mix(value: number, factor: number): number {
  const product = Math.imul(value, factor)
  return product ^ (product >>> 15)
}

/** Indices of the hashes that occur earlier too. Sorting needs a fraction of the memory of a set of all. */
export function repeatedIndices(hashes: Float64Array): Set<number> {
  const sorted = hashes.toSorted()
  const isSeen = new Map<number, boolean>()
  for (let i = 1; i < sorted.length; i++) if (sorted[i] === sorted[i - 1]) isSeen.set(sorted[i]!, false)
  const repeated = new Set<number>()
  hashes.forEach((hash, i) => {
    if (isSeen.get(hash)) repeated.add(i)
    else if (isSeen.has(hash)) isSeen.set(hash, true)
  })
  return repeated
}
