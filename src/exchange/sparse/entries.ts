import { copyBytes, pooledBytes } from '../../core/bytes/copy-bytes.ts'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { type Simd, simdFor } from '../../core/vectors/arena.ts'
import { decodePlaces, encodePlaces, invalidPlaces, lowerBits, placesLength } from '../compression/elias-fano.ts'
import { CHUNK, type Span } from './ranges.ts'
import { bitsOf, HALF } from './unsent.ts'

// Encodes the entries of one chunk of a sparse update, and applies them to a vector. An entry is an index, a sign, and
// one of the chunk's two magnitudes. The SIMD loops decode entries in their scratch memory, and give the same bits as
// the plain loops here.

/** The unit of all changes. Float32 adds its multiples exactly, in any order, while a parameter stays below 8. */
export const GRID = 2 ** -21

/**
 * Rounds a value to a multiple of `GRID`. It uses literals, because V8 would load the constant and divide for each
 * value.
 */
export const onGrid = (value: number): number => Math.floor(value * 2 ** 21 + 0.5) * 2 ** -21

/** The byte offsets of the SIMD loops' work areas in the scratch memory. */
const AT = { code: 0, table: 4 * CHUNK, places: 5 * CHUNK, changes: 10 * CHUNK, values: 15 * CHUNK }

/**
 * The fewest entries for which the SIMD loops are used. Fewer are not worth a copy of their chunk, and have more lower
 * bits than those loops take.
 */
const FEWEST = CHUNK / 128

/** The `count` entries of one chunk of an update. Each changes a value by plus or minus `low` or `high`. */
export interface CodedChunk extends Span {
  count: number
  low: number
  high: number
  /** The indices of the entries, in Elias-Fano code. */
  places: Uint8Array
  /**
   * The entries' values, in a byte for every four. The lower bits say which are negative, and the upper ones which have
   * the high magnitude.
   */
  codes: Uint8Array
}

/** Encodes the indices of a chunk's entries. @param places ascending indices within a chunk of this length */
export function codePlaces(places: Uint32Array, length: number): Uint8Array {
  const [simd, count] = [simdFor(0, places), places.length]
  if (!simd || count < FEWEST) return encodePlaces(places, length)
  const [bytes, at] = [placesLength(count, length), simd.scratch.byteOffset]
  simd.loops.packPlaces(places.byteOffset, count, lowerBits(count, length), at, bytes, at + AT.values)
  // A buffer for each chunk would keep the garbage collector busy.
  const code = pooledBytes(bytes)
  copyBytes(code, 0, simd.scratch.subarray(0, bytes))
  return code
}

/**
 * Checks the indices of a chunk. With SIMD, it leaves them decoded in the scratch memory.
 * @throws MurmurError `MESSAGE_INVALID`
 */
export function checkPlaces(chunk: CodedChunk, simd?: Simd): void {
  const { places, count, start, end } = chunk
  if (!simd || count < FEWEST) return void placesOf(chunk)
  const { scratch, loops } = simd
  const [n, at] = [end - start, scratch.byteOffset]
  if (count > n) throw invalidPlaces(count, n)
  copyBytes(scratch, AT.code, places)
  if (!loops.unpackPlaces(at, places.length, count, n, lowerBits(count, n), at + AT.places, at + AT.table))
    throw invalidPlaces(count, n)
}

/**
 * Decodes a chunk into the form in which entries cross to a device and back. A *word* has the index in its lower 14
 * bits, then a bit that says negative, and one for the high magnitude.
 */
export function toWords(chunk: CodedChunk, words: Uint16Array, simd?: Simd): void {
  const [places, { codes, count }] = [decoded(chunk, simd), chunk]
  if (simd && count >= FEWEST) {
    const { scratch, loops } = simd
    copyBytes(scratch, AT.code, codes)
    loops.packWords(places.byteOffset, scratch.byteOffset + AT.code, count, scratch.byteOffset + AT.values)
    copyBytes(rawBytes(words), 0, scratch.subarray(AT.values, AT.values + words.byteLength))
    return
  }
  for (let i = 0; i < words.length; i++) {
    const code = codes[i >> 2]! >> (i & 3)
    words[i] = places[i]! | ((code & 1) << 14) | ((code & 16) << 11)
  }
}

/**
 * The reverse of `toWords`, for a chunk of this length.
 * @param codes zeros that receive `CodedChunk.codes`
 * @param scratch memory for the indices of a whole chunk
 * @returns `CodedChunk.places`
 */
export function fromWords(words: Uint16Array, length: number, codes: Uint8Array, scratch: Uint32Array): Uint8Array {
  const simd = simdFor(0, scratch)
  const whole = simd && words.length <= scratch.length ? words.length & ~7 : 0
  if (simd && whole > 0) {
    const at = simd.scratch.byteOffset
    copyBytes(simd.scratch, AT.values, rawBytes(words))
    simd.loops.unpackWords(at + AT.values, whole, scratch.byteOffset, at + AT.code)
    copyBytes(codes, 0, simd.scratch.subarray(AT.code, AT.code + whole / 4))
  }
  for (let i = whole; i < words.length; i++) {
    const word = words[i]!
    scratch[i] = word & (CHUNK - 1)
    codes[i >> 2]! |= (((word >> 14) & 1) | ((word >> 11) & 16)) << (i & 3)
  }
  return codePlaces(scratch.subarray(0, words.length), length)
}

/** Returns the indices of a chunk's entries, which with SIMD are valid until its scratch memory is used again. */
function decoded(chunk: CodedChunk, simd: Simd | undefined): Uint32Array {
  if (!simd || chunk.count < FEWEST) return placesOf(chunk)
  checkPlaces(chunk, simd)
  return new Uint32Array(simd.scratch.buffer, simd.scratch.byteOffset + AT.places, chunk.count)
}

/** Adds a chunk to a range of the shared model. A value moves onto the grid when it first changes. */
export function addExactly(values: Float32Array, chunk: CodedChunk, simd?: Simd): void {
  // Outside the arena, a copy of the chunk's values for the SIMD loop takes longer than the plain loop.
  if (simdFor(0, values) === simd && scatter('addOnGrid', values, chunk, GRID, simd)) return
  const [places, changes] = entriesOf(chunk, simd)
  const own = values.subarray(chunk.start)
  for (let i = 0; i < places.length; i++) own[places[i]!] = onGrid(own[places[i]!]!) + changes[i]!
}

/** Subtracts the entries that were sent, times `scale`, from the unsent change. */
export function subtract(unsent: Float32Array, chunk: CodedChunk, scale: number): void {
  if (scatter('subtractEntries', unsent, chunk, scale, simdFor(0, unsent))) return
  const [places, changes] = entriesOf(chunk)
  const values = unsent.subarray(chunk.start)
  for (let i = 0; i < places.length; i++) values[places[i]!]! -= scale * changes[i]!
}

/**
 * Takes another site's update off this one's unsent change, where both move a value the same way. Sites that agree
 * would otherwise overshoot one after the other: docs/internals/decisions/sparse-updates.md.
 */
export function discount(unsent: Uint16Array, chunk: CodedChunk, scale = 1, simd?: Simd): void {
  if (scatter('discountEntries', unsent, chunk, scale, simd)) return
  const [places, changes] = entriesOf(chunk)
  const [halves, bits] = [unsent.subarray(chunk.start), bitsOf(changes)]
  for (let i = 0; i < places.length; i++) {
    const change = scale * changes[i]!
    bits[i] = halves[places[i]!]! << 16
    const owed = changes[i]!
    // Clamps `owed - change` between 0 and `owed`. Branches would be mispredicted half of the time.
    const centred = owed / 2 - change
    const radius = Math.abs(owed / 2)
    changes[i] = (owed + Math.abs(centred + radius) - Math.abs(centred - radius)) / 2
    halves[places[i]!] = (bits[i]! + HALF) >> 16
  }
}

/**
 * Runs a SIMD loop over a chunk's entries, on a copy if the values lie outside the arena.
 * @returns false if it did nothing, so that the caller has to run its plain loop
 */
function scatter(
  loop: 'addOnGrid' | 'subtractEntries' | 'discountEntries',
  values: Float32Array | Uint16Array,
  chunk: CodedChunk,
  operand: number,
  simd: Simd | undefined,
): boolean {
  const { count, start, end } = chunk
  if (!simd || count < FEWEST) return false
  const { scratch, loops } = simd
  const at = scratch.byteOffset
  entriesOf(chunk, simd)
  // The loops take pairs, so the last entry is repeated.
  for (const next of [AT.places + 4 * count, AT.changes + 4 * count]) scratch.copyWithin(next, next - 4, next)
  const own = rawBytes(values.subarray(start, end))
  const reached = simdFor(0, own) === simd ? own : scratch.subarray(AT.values, AT.values + own.length)
  if (reached !== own) copyBytes(reached, 0, own)
  loops[loop](reached.byteOffset, at + AT.places, at + AT.changes, count, operand)
  if (reached !== own) copyBytes(own, 0, reached)
  return true
}

/** Decodes a chunk into the indices of its entries, and the change at each. With SIMD, both lie in its scratch memory. */
function entriesOf(chunk: CodedChunk, simd?: Simd): [places: Uint32Array, changes: Float32Array] {
  const { count, low, high, codes } = chunk
  const places = decoded(chunk, simd)
  if (simd && count >= FEWEST) {
    const { buffer, byteOffset } = simd.scratch
    copyBytes(simd.scratch, AT.code, codes)
    simd.loops.unpackChanges(byteOffset, count, low, high, byteOffset + AT.changes)
    return [places, new Float32Array(buffer, byteOffset + AT.changes, count)]
  }
  const levels = Float32Array.of(low, -low, high, -high)
  const changes = new Float32Array(count)
  for (let i = 0; i < count; i++) {
    const code = codes[i >> 2]! >> (i & 3)
    changes[i] = levels[(code & 1) | ((code >> 3) & 2)]!
  }
  return [places, changes]
}

const placesOf = ({ places, count, start, end }: CodedChunk): Uint32Array => decodePlaces(places, count, end - start)
