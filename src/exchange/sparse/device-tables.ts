import type { Clock } from '../../core/time/clock.ts'
import type { Simd } from '../../core/vectors/arena.ts'
import type { ParameterHost, SparseCall } from '../../core/vectors/parameters.ts'
import { PROJECTION, type SampleSums, SKETCH_BYTES, sampledPlaces } from './change-sample.ts'
import { type Answer, callOf } from './device-calls.ts'
import { FIRST_ITERATIONS } from './directions.ts'
import { type CodedChunk, fromWords, GRID, toWords } from './entries.ts'
import { MOMENT_SHARE, MOST_SCALED } from './moment-sums.ts'
import { inTurns, type Range, type Span, tensorAt } from './ranges.ts'
import { GOLDEN, LEAST_SELECTED, levelsOf } from './selection.ts'
import { MOST_SQUARES, type Selection, type Sent } from './work.ts'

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

/** The words of the entries that the device has picked, by the start of their chunk. */
export type PickedWords = Map<number, Uint16Array>

/**
 * Codes the entries that the device has picked.
 * @param init `slots` is the most entries that it may have picked, and `scratch` memory for a chunk's indices
 */
export async function readSelection(
  range: Range,
  answer: Answer,
  { slots, scratch, clock }: { slots: number; scratch: Uint32Array; clock: Pick<Clock, 'turn'> },
): Promise<Selection & { words: PickedWords }> {
  const { length } = range.chunks
  const [counts, entries] = [answer.array('counts', Int32Array, length), answer.array('entries', Uint16Array, slots)]
  const [sums, uppers] = [answer.array('sizes', Float32Array, length), answer.array('uppers', Float32Array, length)]
  const [chunks, words]: [CodedChunk[], PickedWords] = [[], new Map()]
  let [rest, room] = [entries, new Uint8Array(Math.ceil(slots / 4) + length)]
  await inTurns(clock, range.chunks, ({ start, end }, index) => {
    const count = counts[index]!
    const [own, codes] = [rest.subarray(0, count), room.subarray(0, Math.ceil(count / 4))]
    rest = rest.subarray(count)
    room = room.subarray(codes.length)
    words.set(start, own)
    const places = fromWords(own, end - start, codes, scratch)
    const { low, high } = levelsOf(sums[index]!, uppers[index]!, codes, count)
    chunks.push({ start, end, count, places, codes, low, high })
  })
  return { chunks, norm: answer.array('norm', Float32Array, 1)[0]!, words }
}

/** The chunks of an update that the shared model has got, and the device has not. */
export interface Arrival {
  chunks: readonly CodedChunk[]
  isOwn: boolean
}

interface Settled {
  /** What this site has sent, with the words from which it was coded. */
  sent: (Sent & { words: PickedWords }) | undefined
  arrivals: readonly Arrival[]
  discounts: readonly number[] | undefined
}

/**
 * Adds the entries of a rebase to a call, with a row of each table for each chunk. Those that this site has sent come
 * first, and are not repeated among the arrivals.
 */
export async function callWithEntries(
  range: Range,
  { fields, arrays }: { fields: SparseCall['fields']; arrays: Record<string, Float32Array> | undefined },
  { sent, arrivals, discounts }: Settled,
  { clock, simd }: { clock: Pick<Clock, 'turn'>; simd: Simd | undefined },
): Promise<SparseCall> {
  const own = sent?.chunks ?? []
  const later = arrivals.filter(({ chunks }) => chunks[0] !== own[0])
  const rows = [...own, ...later.flatMap(({ chunks }) => chunks)]
  const indices = new Map(range.chunks.map(({ start }, index) => [start, index]))
  const [ends, levels] = [new Int32Array(rows.length), new Float32Array(4 * rows.length)]
  for (const [row, { count, low, high }] of rows.entries()) {
    ends[row] = (ends[row - 1] ?? 0) + count
    levels.set([low, -low, high, -high], 4 * row)
  }
  const scales = Float32Array.from([
    ...own.map(() => sent!.scale),
    ...later.flatMap(({ chunks, isOwn }) => chunks.map(each => (!isOwn && discounts?.[tensorAt(range, each)]) || 0)),
  ])
  const { entries, ...call } = callOf(
    { ...fields, sent: entriesIn(own), addedFrom: later.length < arrivals.length ? 0 : entriesIn(own) },
    { ...arrays, chunks: Int32Array.from(rows, ({ start }) => indices.get(start)!), ends, levels, scales },
    entriesIn(rows),
  )
  await inTurns(clock, rows, (chunk, row) => {
    const words = entries.subarray(ends[row]! - chunk.count, ends[row])
    if (row < own.length) words.set(sent!.words.get(chunk.start)!)
    else toWords(chunk, words, simd)
  })
  return call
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
