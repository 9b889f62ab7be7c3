import { SecretRandom } from '../../core/math/secret-random.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { trainedShards, trunkLength } from '../../core/model/shard-layout.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import { type Arena, createArena } from '../../core/vectors/arena.ts'
import { copyVector } from '../../core/vectors/vector.ts'
import { batchWeight } from '../data/batch-weight.ts'
import type { OpenData } from '../data/open-data.ts'
import { fromBatch } from '../data/routing/routed-batch.ts'
import {
  type Batch,
  gradientTensors,
  type Measurement,
  meanMeasurement,
  type TrainingGraph,
  type TrainingMemory,
} from '../engine/engine.ts'
import { type EvaluationSession, openEvaluation } from '../engine/evaluation-session.ts'
import type { Model } from '../models/model.ts'
import { mixtureOf } from '../models/registry.ts'
import { checkPrivacy } from '../privacy/privacy-settings.ts'
import { privateGraph } from '../privacy/private-graph.ts'
import { compileGraph } from '../replica/compile-graph.ts'
import { packingOf } from '../replica/example-graph.ts'
import { ExpertReplica } from '../replica/expert-replica.ts'
import { buildReplica } from '../replica/host-replica.ts'
import { type AssembleTrainerComponents, assembleTrainer, initialParameters, stepTokens } from './assemble-trainer.ts'
import { requireTrainingMemory } from './estimate-memory.ts'
import { type OpenRun, openPartition, openRun } from './open-run.ts'
import { protectedData } from './protected-data.ts'
import type { Trainer } from './trainer.ts'
import type { TrainerConfig } from './trainer-config.ts'

export interface PooledTrainer {
  trainer: Trainer
  /**
   * The trainer's current parameters, for reading only. With sequence-routed experts, these are the trunk and one
   * expert.
   */
  parameters: Float32Array
  /** Returns the names of the shards that it trains at present, or undefined for all. */
  trains(): readonly string[] | undefined
}

export interface PooledTrainerInit extends Pick<AssembleTrainerComponents, 'clock' | 'position'> {
  /** Index of the partition to train on. */
  partition: number
  /** Distinguishes peers that share a partition. */
  stream: string
  /** Index of the expert that it hosts, if the model has some. @default 0 */
  expert?: number
  /** Names of the experts that it trains, if it holds all. @default all */
  trains?: readonly string[] | undefined
  /** The source of its noise, if it protects its data. @default one that nobody can predict */
  secret?: SecretRandom
  /**
   * Wraps the computation, for example to make it take virtual time.
   * @param gradients the vector that the graph writes its gradients to
   */
  adapt?(graph: TrainingGraph, gradients: Float32Array): TrainingGraph
}

/** A batch to evaluate, whose size may differ from that of the run's batches. */
export interface ScoredBatch {
  batch: Batch
  /** The number of its rows, given for all batches of a set or for none. @default the run's `batch` */
  size?: number
}

/**
 * Trainers in one thread, on the CPU, that share the data, the traced graph and its activations. Each has
 * its own parameters, gradient and optimizer state; their steps run one after the other. This makes simulations of a
 * thousand peers possible, which could not hold a thousand graphs.
 */
export class TrainerPool {
  /** The layout of each trainer's `parameters`. */
  readonly layout: ParameterLayout
  /** The number of parameters that all peers have: those before the expert, or all. */
  readonly trunkLength: number
  /** The number of predicted symbols in one step. */
  readonly tokensPerStep: number
  readonly #config: TrainerConfig
  readonly #run: OpenRun
  readonly #arena: Arena
  readonly #initial: Float32Array
  /** The graph that trains all shards, and evaluates. */
  readonly #graph: SharedGraph
  /**
   * Further graphs, by the names of the trained shards, on which the loss of a mixture depends. Private gradients need
   * a graph from here too.
   */
  readonly #others = new Map<string, Promise<SharedGraph>>()
  readonly #partitions: Map<number, Promise<OpenData>>

  private constructor(config: TrainerConfig, run: OpenRun, arena: Arena, graph: SharedGraph) {
    this.layout = run.layout
    this.trunkLength = config.own.experts ? trunkLength(run.layout) : run.layout.length
    this.tokensPerStep = stepTokens(config, run.model, run.data)
    this.#config = config
    this.#run = run
    this.#arena = arena
    this.#initial = initialParameters(run.model, run.layout, config.seed, arena)
    this.#graph = graph
    this.#partitions = new Map([[config.own.partition.index, Promise.resolve(run.data)]])
  }

  /** @throws MurmurError see `buildTrainer` */
  static async open(config: TrainerConfig): Promise<TrainerPool> {
    const run = await openRun(config)
    try {
      await requireTrainingMemory(run, config)
      const arena = createArena()
      return new TrainerPool(config, run, arena, await SharedGraph.open(config, run, arena, new Semaphore(1)))
    } catch (error) {
      run.data.train.close()
      throw error
    }
  }

  /** Creates a trainer with the run's initial parameters. It ends with the pool, if it is not closed before. */
  async trainer(init: PooledTrainerInit): Promise<PooledTrainer> {
    const { partition, stream, expert = 0, trains, clock, position, adapt = (graph: TrainingGraph) => graph } = init
    const config = this.#configFor(expert)
    const arena = this.#arena
    const exact = await this.data(partition)
    const reordered = { ...exact, train: exact.reordered(stream, [expert]) }
    const { data, protection } = protectedData(reordered, this.#run.model, config, init.secret ?? new SecretRandom())
    const memory = trainingMemory(config, this.layout, arena, trains && trainedShards(this.layout, trains))
    memory.parameters.set(this.#initial)
    let trained: readonly string[] | undefined = memory.trains
    const compile = async (changed: TrainingMemory) => {
      trained = changed.trains
      const graph = (await this.#graphFor(changed.trains)).over(changed)
      return adapt(protection ? privateGraph(graph, changed, protection) : graph, changed.gradients)
    }
    const graph = await compile(memory)
    const microBatches = protection || data.lengths ? 1 : (config.own.compute.microBatches ?? 1)
    const path = buildReplica(config, { graph, compile, memory, arena, microBatches })
    const replica = config.own.experts ? await ExpertReplica.open(path, [expert], arena) : path
    const components = { config, model: this.#run.model, data, replica, arena, clock, position, protection }
    return { trainer: assembleTrainer(components, stream), parameters: memory.parameters, trains: () => trained }
  }

  /**
   * Returns the run and configuration for a trainer that does not share the pool's graph, and the run's initial
   * parameters.
   */
  async open(
    partition: number,
    stream: string,
  ): Promise<{ run: OpenRun; config: TrainerConfig; initial: Float32Array }> {
    const data = await this.data(partition)
    const run = { ...this.#run, data: { ...data, train: data.reordered(stream) } }
    return { run, config: this.#config, initial: this.#initial }
  }

  #graphFor(trains: readonly string[] | undefined): Promise<SharedGraph> {
    const { own } = this.#config
    if (!trains && !own.privacy) return Promise.resolve(this.#graph)
    const key = trains?.join() ?? 'all'
    const clip = own.privacy && checkPrivacy(own.privacy).clip
    const graph =
      this.#others.get(key) ??
      SharedGraph.open(this.#config, this.#run, this.#arena, this.#graph.turns, { trains, clip })
    this.#others.set(key, graph)
    return graph
  }

  #configFor(expert: number): TrainerConfig {
    const { own } = this.#config
    return own.experts
      ? { ...this.#config, own: { ...own, experts: { ...own.experts, hosted: [expert] } } }
      : this.#config
  }

  /** Returns a partition's data, which the pool closes. All partitions share one copy of the data where its kind allows. */
  data(partition: number): Promise<OpenData> {
    const data =
      this.#partitions.get(partition) ??
      Promise.resolve(this.#run.data.partition?.(partition) ?? openPartition(this.#config, partition))
    this.#partitions.set(partition, data)
    return data
  }

  /**
   * Returns the loss and metrics of any parameters on the run's validation batches.
   * @param parametersOf returns the parameters for an expert's batches, or undefined to leave those batches out. A
   * model without experts has only expert 0.
   * @param batches other batches to evaluate
   */
  async evaluate(
    parametersOf: (expert: number) => Float32Array | undefined,
    batches: Iterable<ScoredBatch> = this.#run.data.validation.map(batch => ({ batch })),
  ): Promise<Measurement> {
    const parts: Measurement[] = []
    const weights: number[] = []
    const evaluate = this.#graph.evaluator()
    for (const { batch, size } of batches) {
      const { inputs, expert } = fromBatch(batch)
      const parameters = parametersOf(expert)
      if (!parameters) continue
      parts.push(await evaluate(parameters, inputs, size === this.#config.batch ? undefined : size))
      weights.push(batchWeight(batch, this.tokensPerStep) * (size ?? 1))
    }
    return meanMeasurement(parts, weights)
  }

  /**
   * Closes the pool, and resolves when no computation runs any more: ending a thread during a native computation aborts
   * the process.
   */
  async close(): Promise<void> {
    await this.#graph.release()
    for (const graph of this.#others.values()) await (await graph).release()
    for (const data of this.#partitions.values()) (await data).train.close()
  }
}

function trainingMemory(
  config: TrainerConfig,
  layout: ParameterLayout,
  arena: Arena,
  trains: TrainingMemory['trains'],
): TrainingMemory {
  const [parameters, gradients] = [arena.floats(layout.length), arena.floats(layout.length)]
  return { layout, parameters, gradients, trains, feedback: mixtureOf(config.model)?.feedback }
}

/** @param size the batch's rows, if the graph was compiled for another number */
type Evaluate = (parameters: Float32Array, batch: Batch, size?: number) => Promise<Measurement>

/** One graph for many parameter vectors, which use its memory one after the other. */
class SharedGraph {
  /** The lock that all graphs of a pool share, so that one computes at a time. */
  readonly turns: Semaphore
  readonly #graph: TrainingGraph
  readonly #memory: TrainingMemory
  readonly #model: Model
  /** Evaluations for other batch sizes than the graph's, by that size. */
  readonly #evaluations = new Map<number, EvaluationSession>()
  /** The evaluation whose parameters the graph's memory holds. */
  #copied: { by: Evaluate; from: Float32Array } | undefined
  #released = false

  private constructor(graph: TrainingGraph, model: Model, memory: TrainingMemory, turns: Semaphore) {
    this.#model = model
    this.#graph = graph
    this.#memory = memory
    this.turns = turns
  }

  /**
   * @param trains the names of the shards that are trained. @default all
   * @param clip the largest norm of each example's gradient. The graph then gives their clipped sum.
   * @default it gives their unclipped mean
   */
  static async open(
    config: TrainerConfig,
    { layout, model, data }: OpenRun,
    arena: Arena,
    turns: Semaphore,
    { trains, clip }: { trains?: readonly string[] | undefined; clip?: number | undefined } = {},
  ): Promise<SharedGraph> {
    const { batch, own } = config
    const memory = trainingMemory(config, layout, arena, trains)
    const { threads, microBatches = 1 } = own.compute
    const packing = packingOf(data, arena, layout.length)
    const graph = await compileGraph(model, memory, {
      backend: 'cpu',
      threads,
      batchSize: batch,
      microBatches,
      clip,
      packing,
    })
    return new SharedGraph(graph, model, memory, turns)
  }

  /**
   * Returns a graph for one trainer, which copies its parameters in and its gradients out. It must train the same
   * shards as this graph.
   */
  over({ parameters, gradients }: TrainingMemory): TrainingGraph {
    const trained = this.#memory.trains ? gradientTensors(this.#memory) : [{ offset: 0, length: gradients.length }]
    const { backend, threads, activationBytes } = this.#graph
    return {
      backend,
      threads,
      activationBytes,
      lossAndGradients: (batch, init) =>
        this.#inTurn(async () => {
          this.#copied = undefined
          copyVector(this.#memory.parameters, parameters)
          const loss = await this.#graph.lossAndGradients(batch, init)
          for (const { offset, length } of trained) {
            const end = offset + length
            copyVector(gradients.subarray(offset, end), this.#memory.gradients.subarray(offset, end))
          }
          return loss
        }),
      evaluate: batch => this.evaluator()(parameters, batch),
      orthogonalize: (...vector) => this.#inTurn(() => this.#graph.orthogonalize(...vector)),
      release: async () => {}, // the pool releases the graph
    }
  }

  /** Returns a function for the batches of one evaluation, which share a copy of their parameters until another overwrites it. */
  evaluator(): Evaluate {
    const evaluate: Evaluate = (parameters, batch, size) =>
      this.#inTurn(async () => {
        const graph = size === undefined ? this.#graph : await this.#evaluationFor(size)
        if (this.#copied?.by !== evaluate || this.#copied.from !== parameters)
          copyVector(this.#memory.parameters, parameters)
        this.#copied = { by: evaluate, from: parameters }
        return await graph.evaluate(batch)
      })
    return evaluate
  }

  async #evaluationFor(batchSize: number): Promise<EvaluationSession> {
    const init = { batchSize, threads: this.#graph.threads }
    const session = this.#evaluations.get(batchSize) ?? (await openEvaluation(this.#model, this.#memory, init))
    this.#evaluations.set(batchSize, session)
    return session
  }

  /**
   * Waits for the running computation, and releases the graph. Queued computations never settle, like those of a peer
   * that was killed.
   */
  async release(): Promise<void> {
    this.#released = true
    await this.turns.run(async () => {
      for (const graph of [this.#graph, ...this.#evaluations.values()]) await graph.release()
    })
  }

  async #inTurn<T>(task: () => Promise<T>): Promise<T> {
    const result = await this.turns.run(async () => (this.#released ? undefined : { value: await task() }))
    return result ? result.value : await new Promise<T>(() => {})
  }
}
