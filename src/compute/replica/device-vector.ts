import type { ParameterLayout } from '../../core/model/layout.ts'
import type { TracedBackend } from '../engine/engine.ts'
import {
  type DeviceFeeds,
  type DeviceResults,
  type DeviceSession,
  type DeviceTensor,
  openDeviceSession,
} from '../engine/resident/device-session.ts'
import { nextName } from '../engine/resident/step-graph.ts'
import {
  additionGraph,
  copyGraph,
  deltaName,
  resultName,
  scaleName,
  valueName,
} from '../engine/resident/transfer-graphs.ts'

/** The kinds of transfer: `copy` to main memory, `move` to the device, and `add` to values on the device. */
type Transfer = 'copy' | 'move' | 'add'

/** Size of the cache of compiled transfers. Peers transfer whole shards, and there are few of them. */
const kept = 16

/**
 * A vector in a device's memory, held as one device tensor for each tensor of its layout. It is the parameters, or a
 * vector of the optimizer's state.
 */
export class DeviceVector {
  readonly #backend: TracedBackend
  readonly #layout: ParameterLayout
  readonly #nameOf: (tensor: string) => string
  /** The tensors in the layout's order. Those that the device has not read yet are in main memory. */
  #tensors: (DeviceTensor | Float32Array)[] = []
  readonly #sessions = new Map<string, DeviceSession>()

  /** @param nameOf returns the name of a tensor as an input of a step's graphs */
  constructor(backend: TracedBackend, layout: ParameterLayout, nameOf: (tensor: string) => string) {
    this.#backend = backend
    this.#layout = layout
    this.#nameOf = nameOf
  }

  /** Sets all values. The next step transfers them to the device. @default zeros */
  fill(values: Float32Array = new Float32Array(this.#layout.length)): void {
    this.#free()
    this.#tensors = this.#layout.tensors.map(({ offset, length }) => values.slice(offset, offset + length))
  }

  /** Transfers the tensors to the device at once. Frozen ones need this, because no step replaces them. */
  async settle(): Promise<void> {
    const parts = this.#parts(0, this.#layout.length)
    const session = await this.#session('move', parts)
    const { device } = await session.run(
      Object.fromEntries(parts.map(({ at }, place) => [valueName(place), this.#tensors[at]!])),
    )
    for (const [place, { at }] of parts.entries()) this.#replace(at, device[resultName(place)]!)
  }

  /** Returns the tensors as inputs of a step's graph. */
  feeds(): DeviceFeeds {
    return Object.fromEntries(this.#layout.tensors.map(({ name }, at) => [this.#nameOf(name), this.#tensors[at]!]))
  }

  /** Replaces the tensors by the outputs of a step's graph. */
  advance(results: DeviceResults['device']): void {
    for (const [at, { name }] of this.#layout.tensors.entries()) {
      this.#replace(at, results[nextName(this.#nameOf(name))]!)
    }
  }

  /** Copies `into.length` elements from `offset`. */
  async read(offset: number, into: Float32Array): Promise<void> {
    const parts = this.#parts(offset, into.length)
    const session = await this.#session('copy', parts)
    // Whole tensors are written directly to `into`, partial ones to a temporary array.
    const memory = parts.map(({ length, whole, from }) =>
      whole ? into.subarray(from, from + length) : new Float32Array(length),
    )
    await session.run(
      Object.fromEntries(parts.map(({ at }, place) => [valueName(place), this.#tensors[at]!])),
      Object.fromEntries(memory.map((part, place) => [resultName(place), part])),
    )
    for (const [place, { whole, from, start, end }] of parts.entries()) {
      if (!whole) into.set(memory[place]!.subarray(start, end), from + start)
    }
  }

  /** Adds `scale * delta` from `offset` on, in place. */
  async add(offset: number, delta: Float32Array, scale: number): Promise<void> {
    const parts = this.#parts(offset, delta.length)
    const session = await this.#session('add', parts)
    const deltas = parts.map(({ length, whole, from, start, end }) => {
      if (whole) return delta.subarray(from, from + length)
      const padded = new Float32Array(length)
      padded.set(delta.subarray(from + start, from + end), start)
      return padded
    })
    const { device } = await session.run({
      [scaleName]: Float32Array.of(scale),
      ...Object.fromEntries(parts.map(({ at }, place) => [valueName(place), this.#tensors[at]!])),
      ...Object.fromEntries(deltas.map((part, place) => [deltaName(place), part])),
    })
    for (const [place, { at }] of parts.entries()) this.#replace(at, device[resultName(place)]!)
  }

  async release(): Promise<void> {
    this.#free()
    for (const session of this.#sessions.values()) await session.release()
    this.#sessions.clear()
  }

  #free(): void {
    for (const tensor of this.#tensors.splice(0)) if ('release' in tensor) tensor.release()
  }

  /** Replaces a tensor and frees the old one. */
  #replace(at: number, tensor: DeviceTensor): void {
    const former = this.#tensors[at]!
    this.#tensors[at] = tensor
    if ('release' in former) former.release()
  }

  /** Returns the overlap of a range with each tensor that it touches. */
  #parts(offset: number, count: number): Overlap[] {
    return this.#layout.tensors.flatMap((tensor, at) => {
      const from = tensor.offset - offset
      const start = Math.max(0, -from)
      const end = Math.min(tensor.length, count - from)
      if (start >= end) return []
      return [{ at, length: tensor.length, from, start, end, whole: end - start === tensor.length }]
    })
  }

  async #session(kind: Transfer, parts: readonly Overlap[]): Promise<DeviceSession> {
    const key = `${kind} ${parts[0]?.at} ${parts.length}`
    const session = this.#sessions.get(key) ?? (await this.#open(kind, parts))
    this.#sessions.delete(key)
    this.#sessions.set(key, session) // moves it to the end, so that the least recently used comes first
    for (const [oldest, unused] of this.#sessions) {
      if (this.#sessions.size <= kept) break
      this.#sessions.delete(oldest)
      await unused.release()
    }
    return session
  }

  #open(kind: Transfer, parts: readonly Overlap[]): Promise<DeviceSession> {
    const shapes = parts.map(({ at }) => this.#layout.tensors[at]!.shape)
    const graph = kind === 'add' ? additionGraph(shapes) : copyGraph(shapes)
    const resident = kind === 'copy' ? [] : [...graph.outputs.keys()]
    return openDeviceSession(graph, { provider: this.#backend, resident })
  }
}

/** The overlap of a range and a tensor. */
interface Overlap {
  /** Index of the tensor in the layout. */
  at: number
  /** The number of elements in the whole tensor. */
  length: number
  /** Start of the tensor relative to the range; negative if it is before the range. */
  from: number
  /** First element of the tensor in the range, and the one after the last. */
  start: number
  end: number
  whole: boolean
}
