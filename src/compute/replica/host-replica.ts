import type { ParameterLayout } from '../../core/model/layout.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import { addScaled, allFinite, copyVector, dotProduct } from '../../core/vectors/vector.ts'
import { microBatches, microBatchSeed } from '../engine/batches.ts'
import {
  type BackendName,
  type Batch,
  type GradientInit,
  gradientTensors,
  type MeasureInit,
  type Measurement,
  meanMeasurement,
  type Precision,
  type TrainingGraph,
  type TrainingMemory,
} from '../engine/engine.ts'
import type { OptimizerFactory } from '../optim/optimizer.ts'
import { createOptimizer } from '../optim/registry.ts'
import { Statistics } from '../optim/statistics.ts'
import { prepareGradient, type UpdateSettings, updateSettingsOf } from '../optim/update-settings.ts'
import { ExpertFeedback } from './expert-feedback.ts'
import { LossScale } from './loss-scale.ts'
import type { Replica, ReplicaVectors, StateRange, UpdateInit, UpdateReport } from './replica.ts'
import type { SiteExpert } from './site-expert.ts'
import { TrainedRanges } from './trained-ranges.ts'

export interface HostReplicaComponents {
  /** The training graph, compiled for a micro-batch. */
  graph: TrainingGraph
  /** Compiles the graph again when `train` changes the trained shards. */
  compile?: (memory: TrainingMemory) => Promise<TrainingGraph>
  optimizer: OptimizerFactory
  memory: TrainingMemory
  /** Memory for optimizer state and sums. The SIMD loops need the arena of `memory`. */
  arena: Arena
  /** The site's pinned expert that `graph` computes with, if any. */
  expert?: SiteExpert | undefined
  /** A stage's predicted weights for stale passes, which follow every change of the parameters. */
  prediction?: {
    beforeUpdate(): void
    add(offset: number, delta: Float32Array, scale: number): void
    forget(): void
  }
}

export interface HostReplicaInit extends Omit<UpdateSettings, 'optimizer'> {
  /** Number of micro-batches per step. Must be >= 1. */
  microBatches: number
  /** Precision of the graph. @default 'float32' */
  precision?: Precision
}

/** Builds the replica around a compiled graph. Whole models, stages, slices and simulated peers all get theirs here. */
export function buildReplica(
  settings: UpdateSettings,
  {
    microBatches = 1,
    precision,
    ...components
  }: Omit<HostReplicaComponents, 'optimizer'> & Partial<Pick<HostReplicaInit, 'microBatches' | 'precision'>>,
): HostReplica {
  const optimizer = createOptimizer(settings.optimizer)
  return new HostReplica({ ...components, optimizer }, { ...updateSettingsOf(settings), microBatches, precision })
}

/** A replica in main memory: the graph and the optimizer read and write it in place. */
export class HostReplica implements Replica {
  readonly backend: BackendName
  readonly layout: ParameterLayout
  readonly feedback: ExpertFeedback | undefined
  readonly #c: HostReplicaComponents
  readonly #init: HostReplicaInit
  readonly #lossScale: LossScale | undefined
  readonly #trained: TrainedRanges
  #graph: TrainingGraph
  #memory: TrainingMemory
  readonly #statistics: Statistics
  /**
   * A copy of the last gradient, since the optimizer may overwrite the original. It is stored only from the first call
   * of `slope` on.
   */
  #lastGradient: Float32Array | undefined
  /** Sum of the micro-batches' gradients, if there are several. */
  readonly #sum: Float32Array<SharedArrayBuffer> | undefined

  constructor(components: HostReplicaComponents, init: HostReplicaInit) {
    const { memory, optimizer, arena, graph } = components
    this.#c = components
    this.#init = init
    this.#lossScale = init.precision === 'mixed' ? new LossScale() : undefined
    this.layout = memory.layout
    this.backend = graph.backend
    this.#graph = graph
    this.#memory = memory
    const orthogonalize: TrainingGraph['orthogonalize'] = (...vector) => this.#graph.orthogonalize(...vector)
    this.feedback = memory.feedback ? new ExpertFeedback({ ...memory, arena, orthogonalize }) : undefined
    if (memory.trains) this.feedback?.train(memory.trains)
    const rateOf = (shard: string) => this.feedback?.rateOf(shard) ?? 1
    this.#trained = new TrainedRanges({ layout: memory.layout, optimizer, arena, orthogonalize, rateOf }, memory.trains)
    this.#statistics = new Statistics(memory.layout)
    this.#sum = init.microBatches > 1 ? arena.floats(memory.layout.length) : undefined
  }

  get parameters(): Float32Array<SharedArrayBuffer> {
    return this.#memory.parameters
  }

  get threads(): number {
    return this.#graph.threads
  }

  get optimizerState(): Replica['optimizerState'] {
    return this.#trained.state
  }

  async train(shards: readonly string[]): Promise<void> {
    for (const { offset, length, shard } of gradientTensors(this.#memory)) {
      if (!shards.includes(shard)) this.#memory.gradients.fill(0, offset, offset + length)
    }
    const memory = { ...this.#memory, trains: shards }
    const before = this.#graph
    if (this.#c.compile) this.#graph = await this.#c.compile(memory)
    this.#memory = memory
    this.#trained.train(shards)
    this.feedback?.train(shards)
    if (before !== this.#graph) await before.release()
  }

  get isWaiting(): boolean {
    return this.#graph.isWaiting ?? false
  }

  get waitedMs(): number {
    return this.#graph.waitedMs ?? 0
  }

  async update(batch: Batch, init: UpdateInit): Promise<UpdateReport> {
    if (!this.#lossScale) return await this.#attempt(batch, init)
    return await this.#lossScale.step(scale => this.#attempt(batch, init, scale))
  }

  async #attempt(
    batch: Batch,
    { learningRate, age, reduce, beforeChange, norms, pooling, position, ...init }: UpdateInit,
    lossScale?: number,
  ): Promise<UpdateReport> {
    const memory = this.#memory
    this.#c.expert?.beginStep(age, position)
    const loss = await this.#lossAndGradients(batch, { ...init, lossScale })
    const gradients = this.#sum ?? memory.gradients
    if (reduce && Number.isFinite(loss) && allFinite(gradients)) await reduce(gradients)
    this.#statistics.take(gradients)
    const { norm, scale } = prepareGradient(gradients, this.#init, { norms })
    if (Number.isFinite(loss) && Number.isFinite(norm)) {
      if (this.#lastGradient) copyVector(this.#lastGradient, gradients)
      this.feedback?.collect(gradients, scale)
      this.#c.prediction?.beforeUpdate()
      beforeChange?.()
      await this.#trained.update({ parameters: memory.parameters, gradients }, { learningRate, age, scale, pooling })
      this.#statistics.apply(memory.parameters)
      if (this.#c.expert) await this.#c.expert.update(learningRate, this.#init.microBatches)
    }
    this.#graph.updated?.()
    return { loss, gradientNorm: norm }
  }

  async #lossAndGradients(batch: Batch, init: GradientInit): Promise<number> {
    const [graph, memory] = [this.#graph, this.#memory]
    if (!this.#sum) return await graph.lossAndGradients(batch, init)
    const weight = 1 / this.#init.microBatches
    let loss = 0
    this.#sum.fill(0)
    for (const [i, part] of microBatches(batch, this.#init.microBatches).entries()) {
      const seed = microBatchSeed(init.seed ?? 0, i)
      loss += weight * (await graph.lossAndGradients(part, { ...init, seed }))
      addScaled(this.#sum, memory.gradients, weight)
    }
    return loss
  }

  async evaluate(batch: Batch, init?: MeasureInit): Promise<Measurement> {
    const parts: Measurement[] = []
    for (const part of microBatches(batch, this.#init.microBatches)) parts.push(await this.#graph.evaluate(part, init))
    return meanMeasurement(parts)
  }

  async read(offset: number, into: Float32Array): Promise<void> {
    copyVector(into, this.#range(offset, into.length))
  }

  async add(offset: number, delta: Float32Array, scale: number): Promise<void> {
    this.#c.prediction?.add(offset, delta, scale)
    addScaled(this.#range(offset, delta.length), delta, scale)
  }

  slope(offset: number, delta: Float32Array): number | undefined {
    if (this.#lastGradient) return dotProduct(this.#lastGradient.subarray(offset, offset + delta.length), delta)
    this.#lastGradient = this.#c.arena.floats(this.layout.length)
    return undefined
  }

  #range(offset: number, length: number): Float32Array {
    return this.#memory.parameters.subarray(offset, offset + length)
  }

  async visitState({ name, offset, length }: StateRange, visit: (values: Float32Array) => void): Promise<void> {
    const vector = this.#trained.vector(name)
    if (vector) visit(vector.subarray(offset, offset + length))
  }

  async save(into: ReplicaVectors): Promise<void> {
    into.parameters.set(this.#memory.parameters)
    this.#trained.save(into.optimizer)
  }

  write(parameters: Float32Array): void {
    this.#c.prediction?.forget()
    this.#memory.parameters.set(parameters)
  }

  async restore(parameters: Float32Array, optimizer?: ReplicaVectors['optimizer']): Promise<void> {
    this.#c.prediction?.forget()
    this.#memory.parameters.set(parameters)
    this.#trained.restore(optimizer)
  }

  async release(): Promise<void> {
    await this.#graph.release()
  }
}
