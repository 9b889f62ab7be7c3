import { decodeBase64 } from '../bytes/base64.ts'
import { loopsModule } from './module.ts'

/** Shared WebAssembly memory. TypeScript declares it for browsers only. */
export interface SharedMemory {
  /** Growing the memory creates a new, longer buffer; older ones stay valid. */
  readonly buffer: SharedArrayBuffer
  /** Returns the previous number of pages. Atomic across threads. @throws RangeError beyond the maximum */
  grow(pages: number): number
}

declare const WebAssembly: {
  Memory: new (init: { initial: number; maximum: number; shared: true }) => SharedMemory
  Module: new (bytes: Uint8Array) => object
  Instance: new (module: object, imports: { env: { memory: SharedMemory } }) => { exports: unknown }
}

/** The bytes in a page of WebAssembly memory. */
export const PAGE = 65536

/** 4 GiB minus one page, so that the end of the last vector is still a 32-bit address. */
export const MOST_PAGES = 65535

/** Bytes of scratch memory for a loop. The histograms of `topK` need the most. */
export const SCRATCH_BYTES = 4 * (2 ** 16 + 2 ** 15)

/**
 * The functions of assembly/loops.ts on one shared memory. Addresses are in bytes, counts in float32 values. Each
 * function is documented at its call, next to its reference in TypeScript.
 */
export interface Loops {
  adamw(
    parameters: number,
    gradients: number,
    moment1: number,
    moment2: number,
    count: number,
    scale: number,
    beta1: number,
    gain1: number,
    beta2: number,
    gain2: number,
    meanGain: number,
    epsilon: number,
    rate: number,
    decay: number,
  ): void
  momentum(
    parameters: number,
    gradients: number,
    velocity: number,
    count: number,
    scale: number,
    keep: number,
    rate: number,
  ): void
  copy(target: number, values: number, count: number): void
  triad(target: number, a: number, b: number, count: number, scale: number): void
  addDifference(target: number, a: number, b: number, count: number, scale: number): void
  blend(target: number, values: number, count: number, keep: number, scale: number): void
  sumOfSquares(values: number, count: number): number
  roughSumOfSquares(values: number, count: number): number
  dotProduct(a: number, b: number, count: number): number
  hashLanes(values: number, count: number, lanes: number): void
  allFinite(values: number, count: number): 0 | 1
  halfCorrection(received: number, own: number, bounds: number, count: number): void
  encodeInt8(values: number, count: number, out: number): number
  decodeInt8(bytes: number, into: number, count: number): number
  correctInt8(received: number, sent: number, half: number, own: number, count: number): 0 | 1
  encodeFloat16(values: number, count: number, out: number): number
  decodeFloat16(bytes: number, into: number, count: number): number
  encodeInt6(values: number, blocks: number, factors: number, out: number): number
  decodeInt6(bytes: number, blocks: number, factors: number, into: number): number
  packMoments(first: number, second: number, count: number, squares: number, ratios: number): void
  unpackMoments(squares: number, ratios: number, count: number, first: number, second: number): number
  addSecondMoment(
    own: number,
    first: number,
    second: number,
    count: number,
    bias: number,
    kept: number,
    cover: number,
  ): void
  topK(values: number, count: number, k: number, into: number, counts: number): void
  selectAbove(values: number, count: number, threshold: number, places: number, picked: number): number
  splitMagnitudes(values: number, count: number, middle: number, codes: number): number
  multiplyBothSides(matrix: number, rows: number, columns: number, pair: number, products: number): void
  addOuterProducts(matrix: number, rows: number, columns: number, a: number, b: number, keep: number): void
  narrowUnsent(values: number, into: number, count: number, added: number): void
  packRounded(
    values: number,
    words: number,
    count: number,
    factor: number,
    limit: number,
    shift: number,
    keep: number,
    unit: number,
  ): number
  unpackLowest(words: number, into: number, count: number, bits: number, unit: number): void
  addProduct(
    target: number,
    rows: number,
    columns: number,
    a: number,
    byRow: number,
    byTerm: number,
    b: number,
    terms: number,
  ): void
  scaleRowsAndColumns(matrix: number, rows: number, columns: number, factors: number): void
  addSquares(matrix: number, rows: number, columns: number, sums: number): void
  unpackPlaces(
    bytes: number,
    length: number,
    k: number,
    n: number,
    lower: number,
    places: number,
    table: number,
  ): number
  packPlaces(places: number, k: number, lower: number, bytes: number, length: number, flags: number): void
  unpackChanges(codes: number, count: number, low: number, high: number, changes: number): void
  packWords(places: number, codes: number, count: number, words: number): void
  unpackWords(words: number, count: number, places: number, codes: number): void
  addOnGrid(values: number, places: number, changes: number, count: number, grid: number): void
  subtractEntries(values: number, places: number, changes: number, count: number, scale: number): void
  discountEntries(unsent: number, places: number, changes: number, count: number, scale: number): void
  addUnsent(target: number, values: number, unsent: number, count: number, share: number): void
  rescaleRow(row: number, count: number, ratios: number, means: number, ratio: number, mean: number, most: number): void
  roundToBfloat16(values: number, count: number): void
  expandHalves(bytes: number, into: number, count: number, isBrain: boolean): void
  expandBytes(bytes: number, into: number, count: number): void
  expandNibbles(bytes: number, into: number, count: number, fifth: boolean, minimum: boolean): void
  expandNibbleGroups(bytes: number, into: number, count: number, fifth: boolean): void
  expandSixBitGroups(bytes: number, into: number, count: number): void
}

/**
 * Reserves 4 GiB of address space without allocating memory. Undefined without WebAssembly (`--jitless`) or enough
 * address space.
 */
export function reserveMemory(): SharedMemory | undefined {
  try {
    return new WebAssembly.Memory({ initial: 0, maximum: MOST_PAGES, shared: true })
  } catch {
    return undefined
  }
}

/** Instantiates the SIMD loops on a memory; undefined if the processor lacks SIMD. */
export function loopsIn(memory: SharedMemory): Loops | undefined {
  try {
    return instantiate<Loops>(decodeBase64(loopsModule), memory)
  } catch {
    return undefined
  }
}

/** Compiles a module that imports the memory as `env.memory`, and returns its exports. */
export function instantiate<Exports>(module: Uint8Array, memory: SharedMemory): Exports {
  return new WebAssembly.Instance(new WebAssembly.Module(module), { env: { memory } }).exports as Exports
}
