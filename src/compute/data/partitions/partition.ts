import { MurmurError } from '../../../core/errors.ts'
import type { Random } from '../../../core/math/random.ts'

/** Units that are distributed at random: `iid` equal chunks of the corpus, `document` whole documents. */
type EvenPartitionKind = 'iid' | 'document'

/** A range of the concatenated corpus, in tokens. */
export interface Segment {
  start: number
  length: number
}

export interface SplitInit {
  /** The random stream that determines the split, so that every peer gets the same one. It is not advanced. */
  random: Random
  /** Number of training partitions. Must be >= 1. */
  partitions: number
  /** Share of the whole held out for validation, in (0, 1); 0 where the user brings a validation set. */
  validation: number
  /** Tokens of a window of text, with its last target. @default 1 */
  window?: number
}

export interface Split<T> {
  /**
   * The validation set: the same for every peer and every number of partitions, unless there are hardly enough units.
   */
  validation: T[]
  /** The units of each partition. */
  partitions: T[][]
}

/** Largest chunk of `iid`, in tokens: long enough for some hundred windows. */
const CHUNK = 16 * 1024
/** A chunk should hold this many windows: they stay within it, so tokens near its ends are drawn less often. */
const WINDOWS_IN_CHUNK = 8
/** Number of chunks to aim for, so that partitions of a small corpus have similar sizes. */
const FEWEST_CHUNKS = 512
/** Largest number of chunks, which limits the memory for the split of a huge corpus. */
const MOST_CHUNKS = 1 << 20

/**
 * Splits concatenated documents into a validation set and training partitions. Pure: every peer computes the whole
 * split from the documents' sizes and the run's seed, and uses its own partition.
 * @throws MurmurError `CORPUS_TOO_SMALL` when a partition would be empty
 */
export function splitText(sizes: readonly number[], kind: EvenPartitionKind, init: SplitInit): Split<Segment> {
  const units = kind === 'document' ? wholeDocuments(sizes) : chunks(sizes, init)
  const split = splitUnits(
    units.map(unit => unit.length),
    kind === 'document' ? 'documents' : 'chunks of text',
    init,
  )
  const segments = (indexes: number[]) => joinAdjacent(indexes.map(index => units[index]!))
  return { validation: segments(split.validation), partitions: split.partitions.map(segments) }
}

/**
 * Distributes units of given sizes in random order: first to the validation set while they fit its share, then each to
 * the smallest partition so far. The sizes of partitions therefore differ by at most the largest unit.
 * @returns indexes of units, ascending
 * @throws MurmurError `CORPUS_TOO_SMALL` when there are fewer units than partitions and validation set together
 */
export function splitUnits(sizes: readonly number[], unit: string, init: SplitInit): Split<number> {
  const { validation, rest } = holdOutUnits(sizes, unit, init)
  const partitions = Array.from({ length: init.partitions }, (): number[] => [])
  const filled = new Float64Array(init.partitions)
  for (const index of rest) {
    let least = 0
    for (let i = 1; i < filled.length; i++) if (filled[i]! < filled[least]!) least = i
    partitions[least]!.push(index)
    filled[least]! += sizes[index]!
  }
  return { validation, partitions: partitions.map(ascending) }
}

/**
 * The units of the validation set, ascending, and the others in random order. The result is the same for every kind of
 * partition, so their validation losses are comparable.
 * @throws MurmurError `CORPUS_TOO_SMALL` when there are fewer units than partitions and validation set together
 */
export function holdOutUnits(
  sizes: readonly number[],
  unit: string,
  init: SplitInit,
): { validation: number[]; rest: number[] } {
  if (sizes.length < init.partitions + Math.ceil(init.validation))
    throw tooFewUnits(sizes.length, unit, init.partitions)
  const order = init.random.fork('split').shuffle(sizes.map((_, index) => index))
  if (init.validation === 0) return { validation: [], rest: order }
  const total = sizes.reduce((sum, size) => sum + size, 0)
  const most = Math.min(Math.ceil(sizes.length * init.validation), sizes.length - init.partitions)
  const held = holdOut(order, sizes, most, total * init.validation)
  return { validation: ascending([...held]), rest: order.filter(index => !held.has(index)) }
}

export function ascending(indexes: number[]): number[] {
  return indexes.sort((a, b) => a - b)
}

/**
 * Selects at most `most` units with a total size of at most `target`, in the given order; the smallest unit if none
 * fits. Without `most`, a corpus with one huge document would lose all its small documents to the validation set.
 */
function holdOut(order: readonly number[], sizes: readonly number[], most: number, target: number): Set<number> {
  const held = new Set<number>()
  let sum = 0
  for (const index of order) {
    if (held.size === most) break
    if (sum + sizes[index]! > target) continue
    held.add(index)
    sum += sizes[index]!
  }
  if (held.size === 0) held.add(order.reduce((best, index) => (sizes[index]! < sizes[best]! ? index : best)))
  return held
}

function wholeDocuments(sizes: readonly number[]): Segment[] {
  let start = 0
  return sizes.map(length => {
    start += length
    return { start: start - length, length }
  })
}

/** Cuts the corpus into equal chunks, regardless of documents; the last one takes the rest. Each holds at least a window. */
export function chunks(sizes: readonly number[], { window = 1, partitions, validation }: SplitInit): Segment[] {
  const total = sizes.reduce((sum, size) => sum + size, 0)
  const even = Math.min(CHUNK, Math.max(1, Math.floor(total / FEWEST_CHUNKS)))
  // A small corpus needs shorter ones, so that the validation set and each partition get their share.
  const several = Math.floor(
    Math.min(WINDOWS_IN_CHUNK * (window - 1), total * (validation || 1), total / (4 * partitions)),
  )
  const length = Math.max(even, several, window, Math.ceil(total / MOST_CHUNKS))
  const count = Math.floor(total / length) + Number(total % length >= window)
  return Array.from({ length: count }, (_, i) => ({
    start: i * length,
    length: i < count - 1 ? length : total - i * length,
  }))
}

export function joinAdjacent(segments: readonly Segment[]): Segment[] {
  const joined: Segment[] = []
  for (const { start, length } of segments) {
    const last = joined.at(-1)
    if (last && last.start + last.length === start) last.length += length
    else joined.push({ start, length })
  }
  return joined
}

function tooFewUnits(count: number, unit: string, partitions: number): MurmurError {
  return new MurmurError({
    code: 'CORPUS_TOO_SMALL',
    message: `The data has ${count} ${unit}: expected more than ${partitions}, for ${partitions} partitions and a validation split`,
    details: { count, unit, partitions },
  })
}
