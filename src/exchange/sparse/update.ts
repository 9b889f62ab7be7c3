import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Simd } from '../../core/vectors/arena.ts'
import { allFinite } from '../../core/vectors/vector.ts'
import { placesLength } from '../compression/elias-fano.ts'
import { sketchesLength } from './change-sample.ts'
import { directionsLength } from './directions.ts'
import { type CodedChunk, checkPlaces, onGrid } from './entries.ts'
import { sumsLength } from './moment-sums.ts'
import { inTurns, lengthOf, type Range } from './ranges.ts'

// An update of `sparse` averaging is a change to one range of the shared model. This file
// encodes and decodes it: docs/internals/protocol.md#sparse-updates.

/**
 * The limits on the share of a range's values that an update changes; `flush` applies after the last step. Denser
 * updates learn no more during training, and overshoot sooner.
 */
export const DENSITY = { least: 1 / 4096, most: 1 / 8, flush: 1 / 4 }

/** The limit on every number in an update but statistics. No run is long enough to add such numbers up to infinity. */
const LARGEST = 1e18

const HEADER_BYTES = 24
const CHUNK_HEADER_BYTES = 10

export interface Update {
  part: Range
  /** The author's `Contribution.weight`; 0 if unknown. */
  weight: number
  /** The author's `Schedule.affordable`, up to 255. */
  affordable: number
  /** The author's `LinkPace.claimedMs`. */
  linkMs: number
  /**
   * The size that the update would have had without clipping. `scale` relates its norm to its real size: see
   * `UpdateBound`.
   */
  size: number
  scale: number
  /** A size like `size`, but of the author's whole change in these steps, which does not depend on its link. */
  change: number
  chunks: readonly CodedChunk[]
  /** The author's batch statistics, as values and not as a change. */
  statistics: Float32Array
  /** `ChangeSample.sketch` of each matrix. */
  sketches: Uint8Array
  /** The author's next leading directions: see directions.ts. Empty in most updates. */
  directions: Int8Array
  /** The coded means of the author's second moments: see moment-sums.ts. Empty in most updates. */
  sums: Uint8Array
}

/** Returns the approximate bytes of an update of this density, without its optional fields. */
export const bytesFor = (range: Range, density: number): number =>
  HEADER_BYTES +
  sketchesLength(range) +
  CHUNK_HEADER_BYTES * range.chunks.length +
  (range.length * density * (4 - Math.log2(density))) / 8

/** Returns the density at which an update takes about so many bytes. */
export function densityFor(range: Range, bytes: number, most: number = DENSITY.most): number {
  let density = most
  while (density > DENSITY.least && bytesFor(range, density) > bytes) density *= 0.95
  return density
}

/** Returns the most bytes that an honest update of a range can have. */
export const mostBytes = (range: Range): number =>
  HEADER_BYTES +
  sketchesLength(range) +
  2 * CHUNK_HEADER_BYTES * range.chunks.length +
  range.length / 2 +
  directionsLength(range) +
  4 * lengthOf(range.statistics) +
  sumsLength(range)

export function encodeUpdate(update: Update): Uint8Array {
  const {
    part: range,
    weight,
    affordable,
    linkMs,
    size,
    scale,
    change,
    chunks,
    statistics,
    sketches,
    directions,
    sums,
  } = update
  const counts = Uint16Array.of(range.index, ...chunks.map(({ count }) => count))
  const filled = chunks.filter(({ count }) => count > 0)
  const levels = filled.flatMap(({ low, high }) => [low, high])
  const numbers = Float32Array.of(weight, size, scale, change, linkMs, ...levels)
  const small = Uint8Array.of(affordable, Number(directions.length > 0))
  const entries = filled.flatMap(({ places, codes }) => [places, codes])
  const pieces = [counts, numbers, statistics, ...entries, small, sketches, directions, sums]
  const body = new Uint8Array(pieces.reduce((sum, { byteLength }) => sum + byteLength, 0))
  let at = 0
  for (const piece of pieces) {
    body.set(rawBytes(piece), at)
    at += piece.byteLength
  }
  return body
}

/**
 * Decodes an update and checks all of it, so that adding it cannot fail halfway.
 * @throws MurmurError `MESSAGE_INVALID`
 */
export async function decodeUpdate(
  body: Uint8Array,
  ranges: readonly Range[],
  clock: Pick<Clock, 'turn'>,
  simd?: Simd,
): Promise<Update> {
  let at = 0
  const take = (length: number): Uint8Array => {
    at += length
    if (at > body.length) throw invalid('is cut short')
    return body.subarray(at - length, at)
  }
  const aligned = (length: number): ArrayBuffer => new Uint8Array(take(length)).buffer
  const range = ranges[new Uint16Array(aligned(2))[0]!]
  if (!range) throw invalid('names no part of the model')
  const counts = new Uint16Array(aligned(2 * range.chunks.length))
  const filled = range.chunks.flatMap((span, i) => (counts[i] ? { ...span, count: counts[i] } : []))
  const numbers = new Float32Array(aligned(20 + 8 * filled.length))
  const statistics = new Float32Array(aligned(4 * lengthOf(range.statistics)))
  if (!numbers.every(value => value >= 0 && value <= LARGEST) || !allFinite(statistics))
    throw invalid('has a number out of range')
  const chunks = filled.map((chunk, i) => ({
    ...chunk,
    low: onGrid(numbers[5 + 2 * i]!),
    high: onGrid(numbers[6 + 2 * i]!),
    places: take(placesLength(chunk.count, chunk.end - chunk.start)),
    codes: take(Math.ceil(chunk.count / 4)),
  }))
  const [affordable = 0, hasDirections] = take(2)
  const sketches = new Uint8Array(aligned(sketchesLength(range)))
  const directions = new Int8Array(aligned(hasDirections ? directionsLength(range) : 0))
  const sums = body.subarray(at)
  if (sums.length > 0 && sums.length !== sumsLength(range)) throw invalid('has the wrong length')
  await inTurns(clock, chunks, chunk => checkPlaces(chunk, simd))
  const [weight = 0, size = 0, scale = 0, change = 0, linkMs = 0] = numbers
  const claims = { weight, affordable, linkMs }
  return { part: range, ...claims, size, scale, change, chunks, statistics, sketches, directions, sums }
}

/** Returns the Euclidean norm of an update's entries. */
export function normOf({ chunks }: Update): number {
  let squares = 0
  for (const { count, low, high, codes } of chunks) {
    const highs = countHigh(codes, count)
    squares += highs * high ** 2 + (count - highs) * low ** 2
  }
  return Math.sqrt(squares)
}

/** Counts the entries that have their chunk's high magnitude. */
export function countHigh(codes: Uint8Array, count: number): number {
  let highs = 0
  const words = new DataView(codes.buffer, codes.byteOffset, codes.length)
  // Counts the upper four bits of four bytes at once.
  for (let i = 0; i < count >> 4; i++) {
    const bits = words.getInt32(4 * i, true) >>> 4
    const pairs = (bits & 0x05050505) + ((bits >>> 1) & 0x05050505)
    highs += Math.imul((pairs & 0x03030303) + ((pairs >>> 2) & 0x03030303), 0x01010101) >>> 24
  }
  for (let i = count & ~15; i < count; i++) highs += (codes[i >> 2]! >> (4 + (i & 3))) & 1
  return highs
}

const invalid = (problem: string): MurmurError =>
  new MurmurError({ code: 'MESSAGE_INVALID', message: `An update ${problem}` })
