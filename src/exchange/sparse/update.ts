import type { Clock } from '../../core/clock.ts'
import { MurmurError } from '../../core/errors.ts'
import { rawBytes } from '../../core/raw-bytes.ts'
import { allFinite } from '../../core/vector.ts'
import { decodePlaces, placesLength } from '../compression/elias-fano.ts'
import { sumsLength } from './moment-sums.ts'
import { inTurns, lengthOf, type Part, type Range } from './parts.ts'

// A change to one part of the shared model, and its bytes: docs/protocol.md#sparse-updates.

/** Changes are multiples of this, so float32 adds them exactly, in any order, while a parameter stays below 8. */
export const GRID = 2 ** -21

/** With literals, because V8 would load the constant and divide for each value. */
export const onGrid = (value: number): number => Math.floor(value * 2 ** 21 + 0.5) * 2 ** -21

/** Share of a part's values that an update changes. Error feedback leaves little to gain beyond the most. */
export const DENSITY = { least: 1 / 4096, most: 1 / 8 }

/** Of an update. Every site spends processor time on each, so on a fast link more would only make updates rarer. */
const MOST_ENTRIES = 2 ** 19

/** Of any number in an update but statistics. No run is long enough to add these up to infinity. */
const LARGEST = 1e18

const HEADER_BYTES = 14
const CHUNK_HEADER_BYTES = 10

export interface CodedChunk extends Range {
  count: number
  low: number
  high: number
  /** Elias-Fano coded. */
  places: Uint8Array
  /** A byte for four values. The lower bits say which are negative, and the upper ones which have the high magnitude. */
  codes: Uint8Array
}

export interface Update {
  part: Part
  /** The author's `Contribution.weight`; 0 if unknown. */
  weight: number
  /** See `UpdateBound`. */
  size: number
  scale: number
  chunks: readonly CodedChunk[]
  /** The author's own values, and no change. */
  statistics: Float32Array
  /** See moment-sums.ts. Empty in most updates. */
  sums: Uint8Array
}

/** The density at which an update takes about so many bytes. */
export function densityFor(part: Part, bytes: number): number {
  const bits = (8 * (bytes - CHUNK_HEADER_BYTES * part.chunks.length)) / part.length
  let density = Math.min(DENSITY.most, MOST_ENTRIES / part.length)
  while (density > DENSITY.least && density * (4 - Math.log2(density)) > bits) density *= 0.95
  return density
}

/** No honest update of the part is longer. */
export const mostBytes = (part: Part): number =>
  HEADER_BYTES +
  2 * CHUNK_HEADER_BYTES * part.chunks.length +
  part.length / 4 +
  4 * lengthOf(part.statistics) +
  sumsLength(part)

export function encodeUpdate({ part, weight, size, scale, chunks, statistics, sums }: Update): Uint8Array {
  const counts = Uint16Array.of(part.index, ...chunks.map(({ count }) => count))
  const filled = chunks.filter(({ count }) => count > 0)
  const numbers = Float32Array.of(weight, size, scale, ...filled.flatMap(({ low, high }) => [low, high]))
  const pieces = [counts, numbers, statistics, ...filled.flatMap(({ places, codes }) => [places, codes]), sums]
  const body = new Uint8Array(pieces.reduce((sum, { byteLength }) => sum + byteLength, 0))
  let at = 0
  for (const piece of pieces) {
    body.set(rawBytes(piece), at)
    at += piece.byteLength
  }
  return body
}

/** Checks all of it, so that adding it cannot fail halfway. @throws MurmurError `MESSAGE_INVALID` */
export async function decodeUpdate(
  body: Uint8Array,
  parts: readonly Part[],
  clock: Pick<Clock, 'turn'>,
): Promise<Update> {
  let at = 0
  const take = (length: number): Uint8Array => {
    at += length
    if (at > body.length) throw invalid('is cut short')
    return body.subarray(at - length, at)
  }
  const aligned = (length: number): ArrayBuffer => Uint8Array.from(take(length)).buffer
  const part = parts[new Uint16Array(aligned(2))[0]!]
  if (!part) throw invalid('names no part of the model')
  const counts = new Uint16Array(aligned(2 * part.chunks.length))
  const filled = part.chunks.flatMap((range, i) => (counts[i] ? { ...range, count: counts[i] } : []))
  const numbers = new Float32Array(aligned(12 + 8 * filled.length))
  const statistics = new Float32Array(aligned(4 * lengthOf(part.statistics)))
  if (!numbers.every(value => value >= 0 && value <= LARGEST) || !allFinite(statistics))
    throw invalid('has a number out of range')
  const chunks = filled.map((chunk, i) => ({
    ...chunk,
    low: onGrid(numbers[3 + 2 * i]!),
    high: onGrid(numbers[4 + 2 * i]!),
    places: take(placesLength(chunk.count, chunk.end - chunk.start)),
    codes: take(Math.ceil(chunk.count / 4)),
  }))
  const sums = body.subarray(at)
  if (sums.length > 0 && sums.length !== sumsLength(part)) throw invalid('has the wrong length')
  await inTurns(clock, chunks, placesOf)
  return { part, weight: numbers[0]!, size: numbers[1]!, scale: numbers[2]!, chunks, statistics, sums }
}

/** Euclidean. */
export function normOf({ chunks }: Update): number {
  let squares = 0
  for (const { count, low, high, codes } of chunks) {
    const highs = countHigh(codes, count)
    squares += highs * high ** 2 + (count - highs) * low ** 2
  }
  return Math.sqrt(squares)
}

export function countHigh(codes: Uint8Array, count: number): number {
  let highs = 0
  for (let i = 0; i < count; i++) highs += (codes[i >> 2]! >> (4 + (i & 3))) & 1
  return highs
}

/** Adds a chunk to a part of the shared model. A value moves onto the grid when it first changes. */
export function addExactly(values: Float32Array, chunk: CodedChunk): void {
  const [places, changes] = entriesOf(chunk)
  const own = values.subarray(chunk.start)
  for (let i = 0; i < places.length; i++) own[places[i]!] = onGrid(own[places[i]!]!) + changes[i]!
}

/** The places within a chunk, and the change at each. */
export function entriesOf(chunk: CodedChunk): [places: Uint32Array, changes: Float32Array] {
  const { count, low, high, codes } = chunk
  const levels = Float32Array.of(low, -low, high, -high)
  const changes = new Float32Array(count)
  for (let i = 0; i < count; i++) {
    const code = codes[i >> 2]! >> (i & 3)
    changes[i] = levels[(code & 1) | ((code >> 3) & 2)]!
  }
  return [placesOf(chunk), changes]
}

const placesOf = ({ places, count, start, end }: CodedChunk): Uint32Array => decodePlaces(places, count, end - start)

const invalid = (problem: string): MurmurError =>
  new MurmurError({ code: 'MESSAGE_INVALID', message: `An update ${problem}` })
