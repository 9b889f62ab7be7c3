import type { Simd } from '../../core/vectors/arena.ts'
import type { ParameterHost, SparseCall } from '../../core/vectors/parameters.ts'
import { PROJECTION, type SampleSums, SKETCH_BYTES, sampledPlaces } from './change-sample.ts'
import { type Answer, callOf } from './device-calls.ts'
import { FIRST_ITERATIONS } from './directions.ts'
import { type CodedChunk, fromWords, GRID, toWords } from './entries.ts'
import { MOMENT_SHARE, MOST_SCALED } from './moment-sums.ts'
import { type Range, type Span, tensorAt } from './ranges.ts'
import { GOLDEN, LEAST_SELECTED, levelsOf } from './selection.ts'
import { MOST_SQUARES, type Sent } from './work.ts'

// Turns ranges and entries into the tables that PyTorch computes with, and back.

/**
 * The memory that the work needs on a device, in bytes for each value: of the model for the shared model and the unsent
 * change, of each range under way for its snapshot and moments, and of one range for temporary tensors. That may be
 * `share` of what is left at the peak of a step, since later steps may need more.
 */
const ROOM = { model: 6, underWay: 8, temporary: 40, share: 1 / 2 }

type TrainerSpans = ParameterHost['spans']

/** Returns the place in the trainer's vector of a span of a range, and the factor by which the run holds its values. */
function locate(spans: TrainerSpans, range: Range, { start }: Span): { own: number; scale: number } {
  const at = range.offset + start
  const { offset = 0, own = 0, scale = 1 } = spans?.findLast(span => span.offset <= at) ?? {}
  return { own: own + at - offset, scale }
}

/** Returns the factor by which the run holds each of a range's statistics. */
export const scalesOf = (spans: TrainerSpans, range: Range): Float32Array =>
  Float32Array.from(
    range.statistics.flatMap(span => Array(span.end - span.start).fill(locate(spans, range, span).scale)),
  )

/** Builds the first call, which describes the model's ranges, and gives every constant of the arithmetic. */
export function openingCall(ranges: readonly Range[], spans: TrainerSpans, capacity: number): SparseCall {
  const length = ranges.reduce((sum, range) => sum + range.length, 0)
  const longest = Math.max(...ranges.map(range => range.length))
  const need = ROOM.model * length + ROOM.underWay * Math.min(length, capacity * longest) + ROOM.temporary * longest
  const rules = {
    grid: GRID,
    leastSelected: LEAST_SELECTED,
    mostSquares: MOST_SQUARES,
    iterations: 2 * FIRST_ITERATIONS,
    jitter: GOLDEN,
    sketchBits: 8 * SKETCH_BYTES,
    momentShare: MOMENT_SHARE,
    mostScaled: MOST_SCALED / 2,
  }
  const tables = ranges.map(range => {
    const placed = (span: Span): number[] => [span.start, span.end, locate(spans, range, span).own]
    return {
      blocks: range.blocks.map(block => [...placed(block), block.columns, block.tensor]),
      statistics: range.statistics.map(placed),
      matrices: range.matrices,
    }
  })
  const chunks = ranges.flatMap(range => range.chunks.flatMap(({ start, end }) => [start, end]))
  const tensors = ranges.flatMap(range => range.tensors)
  const sampled = new Int32Array(tensors.length * PROJECTION.length)
  for (const [i, tensor] of tensors.entries()) sampled.set(sampledPlaces(tensor), i * PROJECTION.length)
  return callOf(
    { kind: 'open', room: need / ROOM.share, rules, ranges: tables, chunkCounts: ranges.map(r => r.chunks.length) },
    { chunks: Int32Array.from(chunks), sampled, projection: PROJECTION },
  )
}

/**
 * Codes the entries that the device has picked.
 * @param slots the most entries that it may have picked
 * @param places scratch memory for a chunk's indices
 */
export function chunkReader(range: Range, answer: Answer, slots: number, places: Uint32Array) {
  const { length } = range.chunks
  const [counts, words] = [answer.array('counts', Int32Array, length), answer.array('entries', Uint16Array, slots)]
  const [sums, uppers] = [answer.array('sizes', Float32Array, length), answer.array('uppers', Float32Array, length)]
  let at = 0
  return ({ start, end }: Span, index: number): CodedChunk => {
    const count = counts[index]!
    const coded = fromWords(words.subarray(at, at + count), end - start, places)
    at += count
    return { start, end, count, ...coded, ...levelsOf(sums[index]!, uppers[index]!, coded.codes, count) }
  }
}

/** The chunks of an update that the shared model has got, and the device has not. */
export interface Arrival {
  chunks: readonly CodedChunk[]
  isOwn: boolean
}

/**
 * Lays out the entries of a rebase, with a row of each table for each chunk. Those that this site has sent come first,
 * and are not repeated among the arrivals.
 */
export class EntryTables {
  readonly fields: { sent: number; addedFrom: number }
  readonly arrays: { entries: Uint16Array; chunks: Int32Array; ends: Int32Array } & Record<
    'levels' | 'scales',
    Float32Array
  >
  readonly rows: (CodedChunk & { scale: number })[]
  readonly #indices: Map<number, number>
  readonly #simd: Simd | undefined

  constructor(
    range: Range,
    init: { sent: Sent | undefined; arrivals: readonly Arrival[]; discounts: readonly number[] | undefined },
    simd: Simd | undefined,
  ) {
    const { sent, arrivals, discounts } = init
    const own = sent?.chunks.map(chunk => ({ ...chunk, scale: sent.scale })) ?? []
    const same = arrivals.find(({ chunks }) => chunks[0] === sent?.chunks[0])
    const arrived = arrivals
      .filter(each => each !== same)
      .flatMap(({ chunks, isOwn }) =>
        chunks.map(chunk => ({ ...chunk, scale: (!isOwn && discounts?.[tensorAt(range, chunk)]) || 0 })),
      )
    this.rows = [...own, ...arrived]
    const { length } = this.rows
    this.fields = { sent: entriesIn(own), addedFrom: same ? 0 : entriesIn(own) }
    this.arrays = {
      entries: new Uint16Array(entriesIn(this.rows)),
      chunks: new Int32Array(length),
      ends: new Int32Array(length),
      levels: new Float32Array(4 * length),
      scales: new Float32Array(length),
    }
    this.#indices = new Map(range.chunks.map(({ start }, index) => [start, index]))
    this.#simd = simd
  }

  /** Fills in a row. Call it for all `rows`, in order. */
  write(chunk: CodedChunk & { scale: number }, row: number): void {
    const { entries, chunks, ends, levels, scales } = this.arrays
    const { start, count, low, high, scale } = chunk
    const at = ends[row - 1] ?? 0
    toWords(chunk, entries.subarray(at, at + count), this.#simd)
    chunks[row] = this.#indices.get(start)!
    ends[row] = at + count
    levels.set([low, -low, high, -high], 4 * row)
    scales[row] = scale
  }
}

export const entriesIn = (chunks: readonly CodedChunk[]): number => chunks.reduce((sum, { count }) => sum + count, 0)

/** Reads the sums of each tensor's sample from an answer. */
export function sampleSumsOf({ tensors: { length } }: Range, answer: Answer): SampleSums[] {
  const sums = answer.array('samples', Float32Array, 5 * length)
  return Array.from({ length }, (_, i) => {
    const [changed = 0, sent = 0, owed = 0, owedSize = 0, freshSize = 0] = sums.subarray(5 * i)
    return { changed, sent, owed, owedSize, freshSize }
  })
}

/** Reads `Update.sketches` from an answer, which has a byte for each bit. Without rates it has none. */
export function sketchesOf({ tensors, matrices }: Range, answer: Answer): Uint8Array {
  const [sketches, bits] = [new Uint8Array(SKETCH_BYTES * matrices.length), 8 * SKETCH_BYTES]
  if (!answer.has('signs')) return sketches
  const signs = answer.array('signs', Uint8Array, bits * tensors.length)
  for (const [i, tensor] of matrices.entries())
    for (let bit = 0; bit < bits; bit++)
      sketches[i * SKETCH_BYTES + (bit >> 3)]! |= signs[tensor * bits + bit]! << (bit & 7)
  return sketches
}
