import { copyBytes } from '../bytes/copy-bytes.ts'
import { rawBytes } from '../bytes/raw-bytes.ts'
import { startSha256 } from '../bytes/sha256.ts'
import type { Clock } from '../time/clock.ts'

// Vectors as long as a model. A large one stays in a file or another process, and passes through memory a page at a time.

/** The number of values in a page, which takes 4 MiB. */
const PAGE = 2 ** 20

/** A copy of a model with at most this many values is simply held in memory. */
export const MOST_IN_MEMORY = 2 ** 22

export interface PagedSource {
  readonly length: number
  read(offset: number, into: Float32Array): Promise<void>
  /** Whether a trainer's next step would change the values. @default false */
  readonly isLive?: boolean
  /** Known hashes of ranges of the vector: see `withHashes`. */
  readonly hashes?: readonly RangeHash[]
  /** Frees the vector's storage. Further calls do nothing. */
  release?(): void
}

export interface PagedVector extends PagedSource {
  write(offset: number, values: Float32Array): Promise<void>
}

export type LongSource = Float32Array | PagedSource
export type LongVector = Float32Array | PagedVector

interface Range {
  offset: number
  length: number
}

export interface RangeHash extends Range {
  sha256: string
}

/**
 * A read-only view that carries its hashes, so that manifests, checkpoints and the result need not compute them again.
 * @param vector values that must not change any more
 */
export function withHashes(vector: LongSource, hashes: readonly RangeHash[] | undefined): LongSource {
  if (!hashes) return vector
  return {
    length: vector.length,
    hashes,
    read: (...page) => readRange(vector, ...page),
    release: () => release(vector),
  }
}

export const hashesOf = (vector: LongSource | undefined): readonly RangeHash[] | undefined =>
  vector instanceof Float32Array ? undefined : vector?.hashes

export const knownHash = (
  vector: LongSource,
  range: Range = { offset: 0, length: vector.length },
): string | undefined =>
  hashesOf(vector)?.find(({ offset, length }) => offset === range.offset && length === range.length)?.sha256

export async function readRange(from: LongSource, offset: number, into: Float32Array): Promise<void> {
  if (from instanceof Float32Array) copyBytes(rawBytes(into), 0, rawBytes(from.subarray(offset, offset + into.length)))
  else await from.read(offset, into)
}

export async function writeRange(into: LongVector, offset: number, values: Float32Array): Promise<void> {
  if (into instanceof Float32Array)
    copyBytes(rawBytes(into.subarray(offset, offset + values.length)), 0, rawBytes(values))
  else await into.write(offset, values)
}

/**
 * Yields a range of a vector page by page. A page is valid until the next one is asked for, and must not be changed.
 */
export async function* pagesOf(
  vector: LongSource,
  { offset, length }: Range = { offset: 0, length: vector.length },
): AsyncGenerator<[offset: number, values: Float32Array]> {
  const buffer = new Float32Array(vector instanceof Float32Array ? 0 : Math.min(PAGE, length))
  for (let at = offset; at < offset + length; at += PAGE) {
    const count = Math.min(PAGE, offset + length - at)
    if (vector instanceof Float32Array) yield [at, vector.subarray(at, at + count)]
    else {
      await vector.read(at, buffer.subarray(0, count))
      yield [at, buffer.subarray(0, count)]
    }
  }
}

export async function copyLong(into: LongVector, from: LongSource): Promise<void> {
  for await (const [offset, page] of pagesOf(from)) await writeRange(into, offset, page)
}

/**
 * Computes a vector's SHA-256. It yields between pages, because a large model takes seconds and would hold up
 * heartbeats.
 */
export async function hashLong(vector: LongSource, clock: Pick<Clock, 'turn'>, range?: Range): Promise<string> {
  const known = knownHash(vector, range)
  if (known) return known
  const hash = startSha256()
  for await (const [, page] of pagesOf(vector, range)) {
    hash.update(rawBytes(page))
    if (page.length === PAGE) await clock.turn()
  }
  return hash.hex()
}

export function release(vector: LongSource | undefined): void {
  if (!(vector instanceof Float32Array)) vector?.release?.()
}

/** Releases the vector if the task that fills it fails. */
export async function filling<T>(vector: LongVector, task: Promise<T>): Promise<T> {
  try {
    return await task
  } catch (error) {
    release(vector)
    throw error
  }
}
