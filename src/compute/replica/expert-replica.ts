import type { ParameterLayout } from '../../core/model/layout.ts'
import { layoutHosted, trunkLength } from '../../core/model/shard-layout.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import { addScaled } from '../../core/vectors/vector.ts'
import { fromBatch } from '../data/routing/routed-batch.ts'
import type { BackendName, Batch, Measurement } from '../engine/engine.ts'
import type { Replica, ReplicaVectors, UpdateInit, UpdateReport } from './replica.ts'

/** A piece of a range of parameters, which lies either in the loaded path or on the shelf: see `ExpertReplica`. */
interface Piece {
  on: 'path' | 'shelf'
  /** Where the piece begins in the path or on the shelf. */
  offset: number
  length: number
  /** Where the piece begins in the whole range. */
  at: number
}

/**
 * The replica of a peer that hosts some experts of a model that routes whole sequences. It wraps the replica of one
 * path, which is the shared trunk with a single expert, and sends each batch to its expert. With one hosted expert this
 * costs what the model without experts does. With several, the parameters and optimizer state of the others wait in a
 * store called the shelf: they take memory, but no activations and no gradients, and an expert is copied into the path
 * when a batch needs it.
 */
export class ExpertReplica implements Replica {
  readonly layout: ParameterLayout
  readonly optimizerState: Replica['optimizerState']
  readonly #path: Replica
  /** Indices of the hosted experts, in the order of the layout. */
  readonly #hosted: readonly number[]
  /** Elements of the trunk and of an expert in each vector. */
  readonly #sizes: Readonly<Record<string, { trunk: number; expert: number }>>
  /** For each vector, the values of all hosted experts. Those of the loaded one are out of date. */
  readonly #shelf: Readonly<Record<string, Float32Array>>
  /** A copy of the loaded path, on its way to or from the shelf. */
  readonly #copy: ReplicaVectors | undefined
  /** The place of the loaded expert among the hosted ones. */
  #loaded = 0
  /** The trunk's parameters before and after a step in which it has a lower learning rate. */
  #trunk: { before: Float32Array; after: Float32Array } | undefined

  /**
   * Opens the replica. All experts begin with the values of the one in the path.
   * @param hosted the indices of the experts, at least one
   */
  static async open(path: Replica, hosted: readonly number[], arena: Arena): Promise<ExpertReplica> {
    const replica = new ExpertReplica(path, hosted, arena)
    for (let place = 1; place < hosted.length; place++) {
      replica.#loaded = place
      await replica.#shelve(replica.#copy!)
    }
    replica.#loaded = 0
    return replica
  }

  private constructor(path: Replica, hosted: readonly number[], arena: Arena) {
    const layouts = { ...path.optimizerState, [PARAMETERS]: path.layout }
    this.#path = path
    this.#hosted = hosted
    this.layout = layoutHosted(path.layout, hosted)
    this.optimizerState = mapValues(path.optimizerState, layout => layoutHosted(layout, hosted))
    this.#sizes = mapValues(layouts, layout => {
      const trunk = trunkLength(layout)
      return { trunk, expert: layout.length - trunk }
    })
    if (hosted.length === 1) {
      this.#shelf = {}
      return
    }
    this.#shelf = mapValues(this.#sizes, ({ expert }) => arena.floats(hosted.length * expert))
    this.#copy = {
      parameters: arena.floats(path.layout.length),
      optimizer: mapValues(path.optimizerState, ({ tensors, length }) => ({ tensors, values: arena.floats(length) })),
    }
  }

  get backend(): BackendName {
    return this.#path.backend
  }

  get threads(): number {
    return this.#path.threads
  }

  async update(batch: Batch, init: UpdateInit): Promise<UpdateReport> {
    const { inputs, expert } = fromBatch(batch)
    await this.#load(expert)
    const { trunkRate = 1 } = init
    if (trunkRate === 1) return await this.#path.update(inputs, init)
    // Undoing a share of the trunk's step works with every optimizer and backend.
    const { trunk } = this.#sizes[PARAMETERS]!
    this.#trunk ??= { before: new Float32Array(trunk), after: new Float32Array(trunk) }
    const { before, after } = this.#trunk
    await this.#path.read(0, before)
    const report = await this.#path.update(inputs, init)
    await this.#path.read(0, after)
    // In this order, a rate of 0 restores every bit.
    await this.#path.add(0, after, trunkRate - 1)
    await this.#path.add(0, before, 1 - trunkRate)
    return report
  }

  async evaluate(batch: Batch): Promise<Measurement> {
    const { inputs, expert } = fromBatch(batch)
    await this.#load(expert)
    return await this.#path.evaluate(inputs)
  }

  async read(offset: number, into: Float32Array): Promise<void> {
    for (const { on, offset: start, length, at } of this.#pieces(offset, into.length)) {
      const part = into.subarray(at, at + length)
      if (on === 'path') await this.#path.read(start, part)
      else part.set(this.#shelf[PARAMETERS]!.subarray(start, start + length))
    }
  }

  async add(offset: number, delta: Float32Array, scale: number): Promise<void> {
    for (const { on, offset: start, length, at } of this.#pieces(offset, delta.length)) {
      const part = delta.subarray(at, at + length)
      if (on === 'path') await this.#path.add(start, part, scale)
      else addScaled(this.#shelf[PARAMETERS]!.subarray(start, start + length), part, scale)
    }
  }

  async save(into: ReplicaVectors): Promise<void> {
    if (!this.#copy) return await this.#path.save(into)
    await this.#shelve(this.#copy)
    for (const [name, values] of vectorsOf(into)) {
      const { trunk } = this.#sizes[name]!
      values.set(vectorsOf(this.#copy).get(name)!.subarray(0, trunk))
      values.set(this.#shelf[name]!, trunk)
    }
  }

  async restore(parameters: Float32Array, optimizer?: ReplicaVectors['optimizer']): Promise<void> {
    if (!this.#copy) return await this.#path.restore(parameters, optimizer)
    const given = vectorsOf({ parameters, optimizer: optimizer ?? {} })
    for (const [name, values] of vectorsOf(this.#copy)) {
      const { trunk } = this.#sizes[name]!
      const whole = given.get(name)
      if (whole) {
        values.set(whole.subarray(0, trunk))
        this.#shelf[name]!.set(whole.subarray(trunk))
      } else this.#shelf[name]!.fill(0)
    }
    await this.#take(this.#copy, optimizer !== undefined)
  }

  async release(): Promise<void> {
    await this.#path.release()
  }

  async #load(expert: number): Promise<void> {
    const place = this.#hosted.indexOf(expert)
    if (place < 0) throw new RangeError(`Expected a batch of expert ${this.#hosted.join(' or ')}, got one of ${expert}`)
    if (!this.#copy || place === this.#loaded) return
    await this.#shelve(this.#copy)
    this.#loaded = place
    await this.#take(this.#copy, true)
  }

  /** Saves the loaded path into `copy`, and its expert to the shelf. */
  async #shelve(copy: ReplicaVectors): Promise<void> {
    await this.#path.save(copy)
    for (const [name, values] of vectorsOf(copy)) {
      const { trunk, expert } = this.#sizes[name]!
      this.#shelf[name]!.set(values.subarray(trunk), this.#loaded * expert)
    }
  }

  /** Loads a path whose trunk is in `copy`, with the expert from the shelf. */
  async #take(copy: ReplicaVectors, withState: boolean): Promise<void> {
    for (const [name, values] of vectorsOf(copy)) {
      const { trunk, expert } = this.#sizes[name]!
      values.set(this.#shelf[name]!.subarray(this.#loaded * expert, (this.#loaded + 1) * expert), trunk)
    }
    await this.#path.restore(copy.parameters, withState ? copy.optimizer : undefined)
  }

  /** Returns where the parameters of a range are, piece by piece. */
  #pieces(offset: number, length: number): Piece[] {
    const { trunk, expert } = this.#sizes[PARAMETERS]!
    const end = offset + length
    const places = this.#hosted.map((_, place) => {
      const start = trunk + place * expert
      return place === this.#loaded
        ? { start, end: start + expert, on: 'path' as const, from: trunk }
        : { start, end: start + expert, on: 'shelf' as const, from: place * expert }
    })
    return [{ start: 0, end: trunk, on: 'path' as const, from: 0 }, ...places]
      .map(place => ({ ...place, first: Math.max(place.start, offset), last: Math.min(place.end, end) }))
      .filter(({ first, last }) => first < last)
      .map(({ start, on, from, first, last }) => ({
        on,
        offset: from + first - start,
        length: last - first,
        at: first - offset,
      }))
  }
}

/** The key of the parameters among the vectors, which no vector of an optimizer has. */
const PARAMETERS = '#parameters'

function vectorsOf({ parameters, optimizer }: ReplicaVectors): Map<string, Float32Array> {
  return new Map([
    [PARAMETERS, parameters],
    ...Object.entries(optimizer).map(([name, { values }]) => [name, values] as const),
  ])
}

function mapValues<T, U>(record: Readonly<Record<string, T>>, map: (value: T) => U): Record<string, U> {
  return Object.fromEntries(Object.entries(record).map(([name, value]) => [name, map(value)]))
}
