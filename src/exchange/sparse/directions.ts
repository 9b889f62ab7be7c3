import { simdFor } from '../../core/vectors/arena.ts'
import { addScaled, blend, copyVector, dotProduct, sumOfSquares } from '../../core/vectors/vector.ts'
import { type Block, edgesOf, type Range } from './ranges.ts'

// Along a matrix's leading singular vectors the loss is steep: a site gets to its own optimum within a few steps, and an outer learning
// rate above 1 overshoots. All sites must damp the same vectors, or their pulls no longer cancel at the common optimum. So they run one
// power iteration together: docs/internals/decisions/sparse-updates.md.

/** The number of power iterations on a site's own change, until it has heard from others. */
export const FIRST_ITERATIONS = 2

const LARGEST_CODE = 127

const matrixBlocks = ({ blocks, matrices }: Range): Block[] => blocks.filter(({ tensor }) => matrices.includes(tensor))

/** Returns the number of bytes of a range's `Update.directions`. */
export const directionsLength = (range: Range): number =>
  matrixBlocks(range).reduce((sum, block) => sum + edgesOf(block), 0)

/** Returns the values with which a power iteration begins, for a pair of this length. */
const guessOf = (length: number): Float32Array => Float32Array.from({ length }, (_, i) => Math.sin(i * i + 1))

const sidesOf = (block: Block, pair: Float32Array): Float32Array[] => [
  pair.subarray(0, block.columns),
  pair.subarray(block.columns, edgesOf(block)),
]

/**
 * Sets a block's pair to the one that the sites agree on.
 * @param at the offset of the pair in `heard`
 * @param scratch memory as long as the pair
 * @returns false if they have proposed none
 */
function agree(
  block: Block,
  heard: readonly Int8Array[],
  at: number,
  pair: Float32Array,
  scratch: Float32Array,
): boolean {
  const sides = sidesOf(block, pair.fill(0))
  for (const codes of heard) {
    for (let i = 0; i < pair.length; i++) scratch[i] = codes[at + i]! // `set` converts slowly into shared memory
    for (const [side, vector] of sidesOf(block, scratch).entries()) addAligned(sides[side]!, vector)
  }
  return sides.every(normalize)
}

/**
 * Returns the pairs of all of a range's matrices, laid out as in `Update.directions`, for arithmetic on a device.
 * `guessed` lists the blocks, by their index in the range, whose pairs are only the start of `FIRST_ITERATIONS`.
 * @param scratch memory for twice the longest pair
 */
export function startingPairs(
  range: Range,
  heard: readonly Int8Array[],
  scratch: Float32Array,
): { pairs: Float32Array; guessed: number[] } {
  const [pairs, blocks, guessed] = [new Float32Array(directionsLength(range)), matrixBlocks(range), [] as number[]]
  let [at, guess] = [0, undefined as Float32Array | undefined]
  for (const block of blocks) {
    const pair = scratch.subarray(0, edgesOf(block))
    if (agree(block, heard, at, pair, scratch.subarray(pair.length))) copyVector(pairs.subarray(at), pair)
    else {
      guess ??= guessOf(scratch.length / 2)
      pairs.set(guess.subarray(0, pair.length), at)
      guessed.push(range.blocks.indexOf(block))
    }
    at += pair.length
  }
  return { pairs, guessed }
}

/** Turns the normalised pairs of all of a range's matrices into `Update.directions`. */
export function encodePairs(range: Range, pairs: Float32Array): Int8Array {
  const codes = new Int8Array(pairs.length)
  let at = 0
  for (const block of matrixBlocks(range)) {
    encodePair(block, pairs.subarray(at), codes.subarray(at))
    at += edgesOf(block)
  }
  return codes
}

function encodePair(block: Block, pair: Float32Array, codes: Int8Array): void {
  for (const [side, vector] of sidesOf(block, pair).entries()) encode(vector, codes.subarray(side * block.columns))
}

/**
 * Separates the component along the leading singular vectors from a block's change, so that it can get a lower outer
 * learning rate than the rest. A *pair* is a right singular vector, followed by a left one.
 */
export class Directions {
  readonly #pair: Float32Array
  readonly #products: Float32Array
  readonly #next: Float32Array
  /** The vectors with which a power iteration begins. */
  #guess: Float32Array | undefined
  /** The offset of each block's pair in `Update.directions`. */
  readonly #offsets = new Map<Block, number>()

  constructor(ranges: readonly Range[], allocate: (length: number) => Float32Array) {
    let longest = 1
    for (const range of ranges) {
      let at = 0
      for (const block of matrixBlocks(range)) {
        this.#offsets.set(block, at)
        at += edgesOf(block)
        longest = Math.max(longest, edgesOf(block))
      }
    }
    this.#pair = allocate(longest)
    this.#products = allocate(longest)
    this.#next = allocate(longest)
  }

  /**
   * Takes the leading directions out of a block's values, on both sides: frameworks differ in which has the inputs.
   * @param heard each site's latest `Update.directions` of the range, this one's included
   * @param proposed receives this site's next directions
   * @returns a function that sets the values to a multiple of what was taken out plus `keep` times the rest, valid
   * until the next call; undefined for a vector
   */
  takeOut(
    block: Block,
    values: Float32Array,
    heard: readonly Int8Array[],
    proposed?: Int8Array,
  ): ((scale: number, keep?: number) => void) | undefined {
    const at = this.#offsets.get(block)
    if (at === undefined) return undefined
    const { columns } = block
    const change = values.subarray(0, values.length - (values.length % columns))
    const length = edgesOf(block)
    const [pair, products] = [this.#pair.subarray(0, length), this.#products.subarray(0, length)]
    const sides = (both: Float32Array): Float32Array[] => sidesOf(block, both)
    const iterate = (from: Float32Array, into: Float32Array): void => {
      multiplyBothSides(change, columns, from, into.subarray(0, length))
      sides(into).forEach(normalize)
    }
    if (!agree(block, heard, at, pair, products)) {
      this.#guess ??= guessOf(this.#pair.length)
      pair.set(this.#guess.subarray(0, length))
      for (let i = 0; i < FIRST_ITERATIONS; i++) {
        iterate(pair, products)
        iterate(products, pair)
      }
    }
    multiplyBothSides(change, columns, pair, products)
    if (proposed) {
      iterate(products, this.#next)
      encodePair(block, this.#next, proposed.subarray(at))
    }
    // What lies along both vectors must not count twice.
    const [right, alongLeft] = [sides(pair)[0]!, sides(products)[0]!]
    addScaled(alongLeft, right, -dotProduct(alongLeft, right))
    const flip = (scale: number, keep = 1): void => {
      blend(products, -scale, products, 0)
      addOuterProducts(change, columns, pair, products, Math.fround(keep))
      const incomplete = values.subarray(change.length)
      blend(incomplete, keep, incomplete, 0)
    }
    flip(1)
    return flip
  }
}

/** Scales a vector to length 1. @returns false if that is impossible, and then the vector is zero */
function normalize(vector: Float32Array): boolean {
  const scale = 1 / Math.sqrt(sumOfSquares(vector))
  const isUsable = scale > 0 && Number.isFinite(Math.fround(scale))
  if (isUsable) blend(vector, scale, vector, 0)
  else vector.fill(0)
  return isUsable
}

/**
 * Adds a site's singular vector to a sum. It is normalised, since each site has one vote, and flipped if need be, since
 * its sign means nothing.
 */
function addAligned(sum: Float32Array, vector: Float32Array): void {
  if (normalize(vector)) addScaled(sum, vector, dotProduct(sum, vector) < 0 ? -1 : 1)
}

/** Quantizes a vector to int8. The scale is not sent, since only the direction matters. */
function encode(vector: Float32Array, codes: Int8Array): void {
  let largest = Number.EPSILON
  for (let i = 0; i < vector.length; i++) largest = Math.max(largest, Math.abs(vector[i]!))
  const scale = LARGEST_CODE / largest
  for (let i = 0; i < vector.length; i++) codes[i] = Math.round(scale * vector[i]!)
}

/** Computes products = (Mᵀu, Mv) for a pair (v, u), in one pass over M. */
export function multiplyBothSides(
  matrix: Float32Array,
  columns: number,
  pair: Float32Array,
  products: Float32Array,
): void {
  const rows = matrix.length / columns
  const simd = simdFor(0, matrix, pair, products)
  products.fill(0)
  if (simd) {
    simd.loops.multiplyBothSides(matrix.byteOffset, rows, columns, pair.byteOffset, products.byteOffset)
    return
  }
  const [lanes, whole] = [new Float32Array(4), columns - (columns % 4)]
  for (let row = columns, at = 0; at < matrix.length; row++) {
    lanes.fill(0)
    for (let column = 0; column < columns; column++, at++) {
      lanes[column < whole ? column & 3 : 0]! += Math.fround(matrix[at]! * pair[column]!)
      products[column]! += Math.fround(pair[row]! * matrix[at]!)
    }
    products[row] = lanes.reduce((sum, lane) => Math.fround(sum + lane))
  }
}

/** Computes M = keep M + uyᵀ + xvᵀ for the pairs (v, u) and (y, x). */
function addOuterProducts(matrix: Float32Array, columns: number, a: Float32Array, b: Float32Array, keep: number): void {
  const simd = simdFor(0, matrix, a, b)
  if (simd)
    simd.loops.addOuterProducts(matrix.byteOffset, matrix.length / columns, columns, a.byteOffset, b.byteOffset, keep)
  else
    for (let row = columns, at = 0; at < matrix.length; row++)
      for (let column = 0; column < columns; column++, at++)
        matrix[at] =
          Math.fround(keep * matrix[at]!) +
          Math.fround(Math.fround(a[row]! * b[column]!) + Math.fround(b[row]! * a[column]!))
}
