import type { ParameterLayout } from '../../core/model/layout.ts'
import { isExpert, joinLayouts, layoutShards } from '../../core/model/shard-layout.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import type { TrainingGraph, TrainingMemory } from '../engine/engine.ts'
import type { Optimizer, OptimizerFactory } from '../optim/optimizer.ts'
import type { Replica, ReplicaVectors, UpdateInit } from './replica.ts'

interface TrainedRangesComponents {
  layout: ParameterLayout
  optimizer: OptimizerFactory
  /** Memory for optimizer state. */
  arena: Arena
  orthogonalize: TrainingGraph['orthogonalize']
  /** Returns the factor on the learning rate for the range that begins with this shard. @default 1 */
  rateOf?(shard: string): number
}

/** Neighbouring shards that the optimizer updates together. */
interface TrainedRange {
  /** The name of the first shard. */
  shard: string
  offset: number
  length: number
  optimizer: Optimizer
  /** The state vectors, in the order of `optimizer.state`. */
  state: readonly Float32Array[]
  /**
   * The replica's optimizer age when this range's state was last zero. For a new range, undefined until its first
   * update.
   */
  born: number | undefined
}

/**
 * Runs the optimizer over the trained ranges of a parameter vector: all of it, or some shards. The other shards stay as
 * they are and have no optimizer state. An expert is a range of its own, as a peer may train other experts later.
 */
export class TrainedRanges {
  readonly #c: TrainedRangesComponents
  /** Every range that was ever made, by the names of its shards. They are reused, because an arena frees no memory. */
  readonly #made = new Map<string, TrainedRange>()
  /** The ranges that are trained at present, in the order of the layout. */
  #ranges: readonly TrainedRange[] = []

  /** @param shards the names of the trained shards. @default all */
  constructor(components: TrainedRangesComponents, shards: readonly string[] | undefined) {
    this.#c = components
    if (shards) this.train(shards)
    else this.#ranges = [this.#make({ offset: 0, layout: components.layout })]
  }

  /** Updates these shards from now on. The state of those that are new is zero. */
  train(shards: readonly string[]): void {
    const before = this.#ranges
    this.#ranges = neighbours(this.#c.layout, shards).map(names => {
      const key = names.join()
      const range = this.#made.get(key) ?? this.#make(layoutShards(this.#c.layout, names))
      this.#made.set(key, range)
      if (!before.includes(range)) {
        range.born = undefined
        for (const values of range.state) values.fill(0)
      }
      return range
    })
  }

  /** See `Replica.optimizerState`. */
  get state(): Replica['optimizerState'] {
    const [first, ...others] = this.#ranges
    if (others.length === 0) return first?.optimizer.state ?? {}
    const names = Object.keys(first!.optimizer.state)
    return Object.fromEntries(
      names.map(name => [name, joinLayouts(this.#ranges.map(({ optimizer }) => optimizer.state[name]!))]),
    )
  }

  /** See `Optimizer.update`. */
  async update(
    { parameters, gradients }: Pick<TrainingMemory, 'parameters' | 'gradients'>,
    { learningRate, age, scale, pooling }: Pick<UpdateInit, 'learningRate' | 'age' | 'pooling'> & { scale: number },
  ): Promise<void> {
    for (const range of this.#ranges) {
      const { offset, length, optimizer, state } = range
      const part = (vector: Float32Array) => vector.subarray(offset, offset + length)
      range.born ??= age
      const rate = learningRate * (this.#c.rateOf?.(range.shard) ?? 1)
      await optimizer.update(part(parameters), part(gradients), state, rate, age - range.born, scale, pooling)
    }
  }

  /** Returns a state vector without copying it, or undefined if it is in several pieces. */
  vector(name: string): Float32Array | undefined {
    const [only, ...others] = this.#ranges
    return others.length > 0 ? undefined : only?.state[Object.keys(only.optimizer.state).indexOf(name)]
  }

  save(into: ReplicaVectors['optimizer']): void {
    this.#each((name, values, start) => into[name]!.values.set(values, start))
  }

  /** Sets the optimizer's state. Without vectors, it is reset to zero. */
  restore(from: ReplicaVectors['optimizer'] | undefined): void {
    for (const range of this.#ranges) range.born = 0
    this.#each((name, values, start) => {
      if (from) values.set(from[name]!.values.subarray(start, start + values.length))
      else values.fill(0)
    })
  }

  /**
   * Visits each range's piece of each state vector.
   * @param visit gets as `start` the offset of `values` in the whole vector of that name
   */
  #each(visit: (name: string, values: Float32Array, start: number) => void): void {
    const ends = new Map<string, number>()
    for (const { optimizer, state } of this.#ranges) {
      for (const [i, name] of Object.keys(optimizer.state).entries()) {
        const start = ends.get(name) ?? 0
        visit(name, state[i]!, start)
        ends.set(name, start + state[i]!.length)
      }
    }
  }

  #make({ offset, layout }: { offset: number; layout: ParameterLayout }): TrainedRange {
    const { optimizer: create, arena, orthogonalize } = this.#c
    const optimizer = create(layout, { orthogonalize: vector => orthogonalize(vector, layout) })
    const state = Object.values(optimizer.state).map(({ length }) => arena.floats(length))
    return { shard: layout.shards[0]!.name, offset, length: layout.length, optimizer, state, born: undefined }
  }
}

/** Groups shards that follow each other in the vector; each expert is alone. */
function neighbours({ shards }: ParameterLayout, names: readonly string[]): string[][] {
  const groups: string[][] = []
  for (const [i, { name }] of shards.entries()) {
    if (!names.includes(name)) continue
    if (i > 0 && !isExpert(name) && groups.at(-1)?.at(-1) === shards[i - 1]!.name) groups.at(-1)!.push(name)
    else groups.push([name])
  }
  return groups
}
