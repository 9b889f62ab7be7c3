import { type Arena, createArena } from '../../core/arena.ts'
import { trainedShards, trunkLength } from '../../core/expert-layout.ts'
import type { ParameterLayout } from '../../core/layout.ts'
import { SecretRandom } from '../../core/secret-random.ts'
import { Semaphore } from '../../core/semaphore.ts'
import { batchWeight } from '../data/batch-weight.ts'
import type { OpenData } from '../data/open-data.ts'
import { fromBatch } from '../data/routing/routed-batch.ts'
import { gradientTensors, type TrainingGraph, type TrainingMemory } from '../engine/engine.ts'
import { type Measurement, meanMeasurement } from '../engine/measurement.ts'
import { mixtureOf } from '../models/registry.ts'
import { createOptimizer } from '../optim/registry.ts'
import { checkPrivacy } from '../privacy/privacy-settings.ts'
import { privateGraph } from '../privacy/private-graph.ts'
import { compileGraph } from '../replica/compile-graph.ts'
import { packingOf } from '../replica/example-graph.ts'
import { ExpertReplica } from '../replica/expert-replica.ts'
import { HostReplica } from '../replica/host-replica.ts'
import { type AssembleTrainerComponents, assembleTrainer, initialParameters, stepTokens } from './assemble-trainer.ts'
import { requireTrainingMemory } from './estimate-memory.ts'
import { type OpenRun, openPartition, openRun } from './open-run.ts'
import { protectedData } from './protected-data.ts'
import type { Trainer } from './trainer.ts'
import type { TrainerConfig } from './trainer-config.ts'

export interface PooledTrainer {
  trainer: Trainer
  /** Its current parameters: read only. For a model with experts, its path: the trunk and one expert. */
  parameters: Float32Array
  /** Names of the shards that it trains now; undefined for all. */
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
  /** Where its noise comes from, if it protects its data. @default nobody can know it */
  secret?: SecretRandom
  /** Wraps the computation, for example to make it take virtual time. @param gradients those that the graph writes */
  adapt?(graph: TrainingGraph, gradients: Float32Array): TrainingGraph
}

/**
 * Trainers in one thread, on the CPU, that share the data of a partition, the traced graph and its activations. Each has
 * its own parameters, gradient and optimizer state; their steps run one after the other. This makes simulations of a
 * thousand peers possible, which could not hold a thousand graphs.
 */
export class TrainerPool {
  /** Of each trainer's `parameters`. */
  readonly layout: ParameterLayout
  /** How many of them all peers have: those before the expert, or all. */
  readonly trunkLength: number
  /** Predicted symbols of one step. */
  readonly tokensPerStep: number
  readonly #config: TrainerConfig
  readonly #run: OpenRun
  readonly #arena: Arena
  readonly #initial: Float32Array
  /** Trains all shards, and evaluates. */
  readonly #graph: SharedGraph
  /** For trainers of some shards, by their names, as the loss of a mixture depends on them; and for private gradients. */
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
    const path = new HostReplica(
      { graph, compile, optimizer: createOptimizer(config.optimizer), memory, arena },
      {
        microBatches: protection || data.lengths ? 1 : (config.own.compute.microBatches ?? 1),
        gradientClip: config.gradientClip,
      },
    )
    const replica = config.own.experts ? await ExpertReplica.open(path, [expert], arena) : path
    const components = { config, model: this.#run.model, data, replica, arena, clock, position, protection }
    return { trainer: assembleTrainer(components, stream), parameters: memory.parameters, trains: () => trained }
  }

  /** What a trainer needs that does not share the pool's graph, and the run's initial parameters. */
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

  /** A partition's data, which the pool opens once and closes. */
  data(partition: number): Promise<OpenData> {
    const data = this.#partitions.get(partition) ?? openPartition(this.#config, partition)
    this.#partitions.set(partition, data)
    return data
  }

  /**
   * Loss and metrics of any parameters on the run's validation batches.
   * @param parametersOf those for the batches of an expert, which are left out where it gives none. A model without experts
   * has only expert 0
   */
  async evaluate(parametersOf: (expert: number) => Float32Array | undefined): Promise<Measurement> {
    const parts: Measurement[] = []
    const weights: number[] = []
    for (const batch of this.#run.data.validation) {
      const { inputs, expert } = fromBatch(batch)
      const parameters = parametersOf(expert)
      if (!parameters) continue
      parts.push(await this.#graph.evaluate(parameters, inputs))
      weights.push(batchWeight(batch, this.tokensPerStep))
    }
    return meanMeasurement(parts, weights)
  }

  /** Resolves when no computation runs any more: ending a thread during a native computation aborts the process. */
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

/** One graph for many parameter vectors, which use its memory one after the other. */
class SharedGraph {
  /** Of all graphs of a pool, so that one computes at a time. */
  readonly turns: Semaphore
  readonly #graph: TrainingGraph
  readonly #memory: TrainingMemory
  #released = false

  private constructor(graph: TrainingGraph, memory: TrainingMemory, turns: Semaphore) {
    this.#graph = graph
    this.#memory = memory
    this.turns = turns
  }

  /**
   * @param trains names of the shards that are trained. @default all
   * @param clip largest norm of each example's gradient: the graph gives their sum. @default it gives their mean, as it is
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
    return new SharedGraph(graph, memory, turns)
  }

  /** For parameters and gradients elsewhere, of which the same shards are trained. */
  over({ parameters, gradients }: TrainingMemory): TrainingGraph {
    const trained = this.#memory.trains ? gradientTensors(this.#memory) : [{ offset: 0, length: gradients.length }]
    const { backend, threads, activationBytes } = this.#graph
    return {
      backend,
      threads,
      activationBytes,
      lossAndGradients: (batch, init) =>
        this.#inTurn(async () => {
          this.#memory.parameters.set(parameters)
          const loss = await this.#graph.lossAndGradients(batch, init)
          for (const { offset, length } of trained) {
            gradients.set(this.#memory.gradients.subarray(offset, offset + length), offset)
          }
          return loss
        }),
      evaluate: batch => this.evaluate(parameters, batch),
      orthogonalize: (...vector) => this.#inTurn(() => this.#graph.orthogonalize(...vector)),
      release: async () => {}, // the pool releases the graph
    }
  }

  evaluate(parameters: Float32Array, batch: Parameters<TrainingGraph['evaluate']>[0]): Promise<Measurement> {
    return this.#inTurn(async () => {
      this.#memory.parameters.set(parameters)
      return await this.#graph.evaluate(batch)
    })
  }

  /** Waits for the running computation. Queued ones never settle, like those of a peer that was killed. */
  async release(): Promise<void> {
    this.#released = true
    await this.turns.run(() => this.#graph.release())
  }

  async #inTurn<T>(task: () => Promise<T>): Promise<T> {
    const result = await this.turns.run(async () => (this.#released ? undefined : { value: await task() }))
    return result ? result.value : await new Promise<T>(() => {})
  }
}
