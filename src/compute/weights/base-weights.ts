import { requireFreeMemory } from '../../core/machine/require-free-memory.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { nextTurn } from '../../core/time/next-turn.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { sizeOf } from '../engine/graph.ts'
import type { ModelMemory } from '../models/model-memory.ts'
import { Dequantizer } from './dequantizer.ts'
import { type FileRange, readAhead, readRange } from './read-stored.ts'
import { Scratch } from './scratch.ts'
import { type StoredTensor, storedBytes } from './stored-tensor.ts'

/** A tensor, or adjacent rows of a token table. `start` and `length` count values, not bytes. */
export interface WeightRange {
  name: string
  start: number
  length: number
}

/** How tensors are held in memory: expanded to float32, or in the format of their file. */
export type Residency = 'float32' | 'stored'

const keyOf = ({ name, start, length }: WeightRange): string => `${name} ${start} ${length}`

/** The frozen weights of a base model. They stay on disk unless `hold` names them. Calls must not overlap. */
export class BaseWeights implements ModelMemory {
  readonly layout: ParameterLayout
  readonly #tensors: Readonly<Record<string, StoredTensor>>
  readonly #dequantizer: Dequantizer
  readonly #held = new Map<string, Float32Array | Uint8Array>()
  readonly #expanded = new Scratch()
  readonly #read = new Scratch()
  /** Resolves with the ranges that were read ahead into `#read`. */
  #ahead: Promise<ReadonlyMap<string, Uint8Array>> | undefined
  #whole: Float32Array<SharedArrayBuffer> | undefined

  constructor(layout: ParameterLayout, tensors: Readonly<Record<string, StoredTensor>>) {
    this.layout = layout
    this.#tensors = tensors
    this.#dequantizer = new Dequantizer(Math.max(...Object.values(tensors).map(({ shape }) => shape.at(-1)!)))
  }

  /** All weights in float32, for backends that compile a model as one graph. They are read at the first use. */
  get parameters(): Float32Array<SharedArrayBuffer> {
    if (this.#whole) return this.#whole
    this.#held.clear()
    requireFreeMemory(Object.values(this.#tensors)[0]!.path, 4 * this.layout.length)
    const whole = sharedFloats(this.layout.length)
    const scratch = new Scratch()
    for (const { name, offset, length } of this.layout.tensors)
      this.#expand(this.rangeOf(name), whole.subarray(offset, offset + length), scratch)
    scratch.release()
    this.#whole = whole
    return whole
  }

  rangeOf(name: string): WeightRange {
    return { name, start: 0, length: sizeOf(this.#tensors[name]!.shape) }
  }

  storedBytes({ name, length }: WeightRange): number {
    return storedBytes(this.#tensors[name]!, length)
  }

  formatOf(name: string): string {
    return this.#tensors[name]!.format
  }

  /** Loads these tensors, and drops all others. @throws MurmurError `STORAGE_FAILED`, `CHECKPOINT_INVALID`; the signal's reason */
  async hold(names: readonly string[], residency: Residency, signal?: AbortSignal): Promise<void> {
    this.#held.clear()
    this.#whole = undefined
    const scratch = new Scratch()
    for (const name of names) {
      await nextTurn()
      signal?.throwIfAborted()
      const range = this.rangeOf(name)
      const held =
        residency === 'stored'
          ? this.#bytesOf(range, new Scratch())
          : this.#expand(range, new Float32Array(range.length), scratch)
      this.#held.set(name, held)
    }
    scratch.release()
  }

  /**
   * Returns the values of some ranges in float32, which are valid until the next call.
   * @param next the ranges that the next call will ask for, which are read from disk meanwhile
   */
  async load(ranges: readonly WeightRange[], next: readonly WeightRange[] = []): Promise<Float32Array[]> {
    const ahead = await this.#ahead
    // What was read ahead is used only if it is complete, because reading anything else would overwrite it.
    const isComplete = ranges.every(range => this.#held.has(range.name) || ahead?.has(keyOf(range)))
    const room = this.#expanded.floats(ranges.map(range => (this.#floatsOf(range) ? 0 : range.length)))
    this.#ahead = undefined
    const values = ranges.map((range, i) => {
      const bytes = isComplete ? ahead?.get(keyOf(range)) : undefined
      return this.#floatsOf(range) ?? this.#expand(range, room[i]!, bytes ?? this.#read)
    })
    this.#ahead = this.#readAhead(next.filter(({ name }) => !this.#held.has(name)))
    return values
  }

  /** Fills `into` with the given tokens' rows of a token table. */
  gather(name: string, tokens: ArrayLike<number>, into: Float32Array): void {
    const [rows, length] = this.#tensors[name]!.shape as [number, number]
    const scratch = new Scratch()
    for (let i = 0; i < tokens.length; i++) {
      if (!(tokens[i]! >= 0 && tokens[i]! < rows))
        throw new RangeError(`Expected a token below ${rows}, got ${tokens[i]}`)
      const range = { name, start: tokens[i]! * length, length }
      const row = into.subarray(i * length, (i + 1) * length)
      const floats = this.#floatsOf(range)
      if (floats) row.set(floats)
      else this.#expand(range, row, scratch)
    }
  }

  #floatsOf({ name, start, length }: WeightRange): Float32Array | undefined {
    const held = this.#held.get(name)
    return held instanceof Float32Array ? held.subarray(start, start + length) : undefined
  }

  /**
   * Converts a range to float32.
   * @param source the range's bytes, or scratch memory to read them into
   */
  #expand(range: WeightRange, into: Float32Array, source: Uint8Array | Scratch): Float32Array {
    const bytes = source instanceof Scratch ? this.#bytesOf(range, source) : source
    this.#dequantizer.expand(this.#tensors[range.name]!, bytes, into)
    return into
  }

  #bytesOf(range: WeightRange, scratch: Scratch): Uint8Array {
    const held = this.#held.get(range.name)
    if (held instanceof Uint8Array) return held.subarray(storedBytes(this.#tensors[range.name]!, range.start))
    const [into] = scratch.bytes([this.storedBytes(range)])
    readRange(this.#inFile(range, into!))
    return into!
  }

  async #readAhead(ranges: readonly WeightRange[]): Promise<ReadonlyMap<string, Uint8Array>> {
    const room = this.#read.bytes(ranges.map(range => this.storedBytes(range)))
    const isRead = await Promise.all(ranges.map((range, i) => readAhead(this.#inFile(range, room[i]!))))
    return new Map(ranges.flatMap((range, i) => (isRead[i] ? [[keyOf(range), room[i]!]] : [])))
  }

  #inFile({ name, start }: WeightRange, into: Uint8Array): FileRange {
    const tensor = this.#tensors[name]!
    return { path: tensor.path, offset: tensor.offset + storedBytes(tensor, start), into }
  }
}
