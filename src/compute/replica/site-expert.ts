import { random } from '../../core/math/random.ts'
import { layoutParameters, type ParameterLayout } from '../../core/model/layout.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import type { TrainingGraph, TrainingMemory } from '../engine/engine.ts'
import type { AdapterSettings } from '../models/adapter.ts'
import { joinAdapters, scaleRanks, splitGradient } from '../models/joined-adapter.ts'
import type { Model } from '../models/model.ts'
import { createOptimizer } from '../optim/registry.ts'
import { prepareGradient, type UpdateSettings } from '../optim/update-settings.ts'
import type { Replica, ReplicaVectors, UpdateInit } from './replica.ts'
import { TrainedRanges } from './trained-ranges.ts'

/** An expert's share of the run's learning rate, where the run names none, as under privacy. */
const EXPERT_RATE = 1

/**
 * The limits of `expertDelay`. A shared adapter that has memorized the examples would leave the expert nothing to learn,
 * and a long plan may be stopped early.
 */
const LONGEST_DELAY = { epochs: 2, steps: 200 }

/**
 * The state of a pinned expert, which has the same tensors as the shared adapter. An optimizer of age 0 needs no state.
 */
export interface ExpertState extends ReplicaVectors {
  optimizerAge: number
}

/**
 * A moment at which an expert's state can be read: the present, before the trainer's first step, or at its last call of
 * `save` or `score`. Only `saved` has the optimizer's state.
 */
export type ExpertMoment = 'now' | 'first' | 'saved' | 'scored'

/** Where an expert's parameters and optimizer state lie. `save` fills only the vectors that it is given. */
export type ExpertMemory = Pick<Replica, 'save' | 'restore'>

interface SiteExpertComponents {
  /** The model and the layout have the ranks of the shared adapter and the expert side by side. */
  model: Pick<Model, 'parameters'>
  layout: ParameterLayout
  arena: Arena
}

interface SiteExpertInit
  extends UpdateSettings,
    Pick<AdapterSettings, 'expertRate' | 'expertDelay' | 'skipExpertEvery'> {
  /** The steps in which the site sees its examples once; 0 for plain text. */
  epochSteps: number
  seed: number
  shards: number | 'auto'
}

/**
 * A site's pinned expert: a second LoRA with an optimizer of its own. Only the graph sees it beside the shared adapter. The replica's
 * parameters, gradients and optimizer state, which are all that other peers can ask for, have no room for it.
 */
export class SiteExpert {
  /** The layout of the shared adapter, and of the expert. */
  readonly layout: ParameterLayout
  readonly parameters: Float32Array<SharedArrayBuffer>
  /** Whether evaluations measure the shared adapter alone: see `leftOut`. */
  isLeftOut = false
  readonly #init: SiteExpertInit
  readonly #joined: TrainingMemory
  /** The expert's gradient, summed over the micro-batches of a step. */
  readonly #gradients: Float32Array<SharedArrayBuffer>
  readonly #trained: TrainedRanges
  readonly #remembered: Partial<Record<ExpertMoment, ExpertState>> = {}
  /** An expert of zeros, which adds nothing to the model and has no gradient. */
  readonly #absent: Float32Array
  #memory: ExpertMemory
  #age = 0
  #isSkipped = false

  constructor({ model, layout: joined, arena }: SiteExpertComponents, init: SiteExpertInit) {
    const layout = layoutParameters(scaleRanks(model.parameters, 1 / 2), init.shards)
    this.layout = layout
    this.parameters = arena.floats(layout.length)
    this.#init = init
    this.#joined = { layout: joined, parameters: arena.floats(joined.length), gradients: arena.floats(joined.length) }
    this.#gradients = arena.floats(layout.length)
    this.#absent = new Float32Array(layout.length)
    const optimizer = createOptimizer(init.optimizer)
    // No tensor of an adapter has `matrices`, so nothing is orthogonalized.
    this.#trained = new TrainedRanges({ layout, optimizer, arena, orthogonalize: async () => {} }, undefined)
    this.#memory = {
      save: async into => {
        into.parameters.set(this.parameters)
        if (Object.keys(into.optimizer).length > 0) this.#trained.save(into.optimizer)
      },
      restore: async (parameters, state) => {
        this.parameters.set(parameters)
        this.#trained.restore(state)
      },
    }
    const stream = random(init.seed).fork('expert')
    const initializers = new Map(model.parameters.map(({ name, initialize }) => [name, initialize]))
    for (const { name, offset, length } of layout.tensors)
      initializers.get(name)!(this.parameters.subarray(offset, offset + length), stream.fork(name))
  }

  /**
   * Returns a graph that reads and writes the shared adapter's memory, but computes with both adapters.
   * @param compile compiles a graph over the memory of the joined adapter
   */
  async graph(
    shared: TrainingMemory,
    compile: (joined: TrainingMemory) => Promise<TrainingGraph>,
  ): Promise<TrainingGraph> {
    const [{ tensors }, joined] = [this.layout, this.#joined]
    const graph = await compile(joined)
    // Exchanges and restored checkpoints change the parameters too, so they are joined before every pass.
    const join = (isAlone: boolean) =>
      joinAdapters(tensors, shared.parameters, isAlone ? this.#absent : this.parameters, joined.parameters)
    return {
      backend: graph.backend,
      threads: graph.threads,
      activationBytes: graph.activationBytes,
      lossAndGradients: async (batch, init) => {
        join(this.#isSkipped)
        const loss = await graph.lossAndGradients(batch, init)
        splitGradient(tensors, joined.gradients, shared.gradients, this.#gradients)
        return loss
      },
      evaluate: batch => {
        join(this.isLeftOut)
        return graph.evaluate(batch)
      },
      orthogonalize: (vector, layout = this.layout) => graph.orthogonalize(vector, layout),
      release: () => graph.release(),
    }
  }

  /**
   * Prepares a step. The first ones leave the expert out, so that the shared adapter learns what all sites have in
   * common, and a few later ones keep it good alone. The choice does not depend on what the examples say, so it costs
   * no privacy.
   * @param age the number of updates that the shared adapter's optimizer has made
   */
  beginStep(age: number, { step, share }: UpdateInit['position'] = { step: Infinity, share: 1 }): void {
    const { skipExpertEvery: every = 0, expertDelay = 0, epochSteps } = this.#init
    const { epochs, steps } = LONGEST_DELAY
    const isEarly = share <= expertDelay && step <= Math.min(epochs * epochSteps || Infinity, steps)
    this.#isSkipped = (expertDelay > 0 && isEarly) || (every > 0 && (age + 1) % every === 0)
    this.#gradients.fill(0)
  }

  /**
   * Returns the settings of the expert's update in this step, or undefined if it is left out. Call `onUpdated` once it
   * is made.
   * @param learningRate the shared adapter's learning rate in this step
   */
  async planUpdate(learningRate: number): Promise<Pick<UpdateInit, 'learningRate' | 'age'> | undefined> {
    if (this.#isSkipped) return undefined
    if (!this.#remembered.first) await this.remember('first')
    return { learningRate: (this.#init.expertRate ?? EXPERT_RATE) * learningRate, age: this.#age }
  }

  onUpdated(): void {
    this.#age++
  }

  /** Updates an expert in main memory by this site's own gradient, which is clipped separately from the shared adapter's. */
  async update(learningRate: number, microBatches: number): Promise<void> {
    const planned = await this.planUpdate(learningRate)
    if (!planned) return
    const { norm, scale } = prepareGradient(this.#gradients, this.#init, { summed: microBatches })
    if (!Number.isFinite(norm)) return
    const vectors = { parameters: this.parameters, gradients: this.#gradients }
    await this.#trained.update(vectors, { ...planned, scale: scale / microBatches })
    this.onUpdated()
  }

  /** Hands the expert to a replica that holds and updates it on a device. `parameters` are then no longer current. */
  async moveTo(device: ExpertMemory): Promise<void> {
    await device.restore(this.parameters)
    this.#memory = device
  }

  /** Runs a task in which the model is the shared adapter alone. No step may overlap it. */
  async leftOut<T>(task: () => Promise<T>): Promise<T> {
    this.isLeftOut = true
    try {
      return await task()
    } finally {
      this.isLeftOut = false
    }
  }

  /** Remembers the present state, because steps go on while the model of this moment is scored and written to disk. */
  async remember(moment: Exclude<ExpertMoment, 'now'>): Promise<void> {
    this.#remembered[moment] = await this.#copy(moment)
  }

  async read(moment: ExpertMoment): Promise<ExpertState> {
    return this.#remembered[moment] ?? (await this.#copy(moment))
  }

  async write({ parameters, optimizer, optimizerAge }: ExpertState): Promise<void> {
    await this.#memory.restore(parameters, optimizerAge > 0 ? optimizer : undefined)
    this.#age = optimizerAge
  }

  async #copy(moment: ExpertMoment): Promise<ExpertState> {
    const vectors = Object.entries(moment === 'saved' ? this.#trained.state : {}).map(
      ([name, { tensors, length }]) => [name, { tensors, values: new Float32Array(length) }] as const,
    )
    const copy = { parameters: new Float32Array(this.layout.length), optimizer: Object.fromEntries(vectors) }
    await this.#memory.save(copy)
    return { ...copy, optimizerAge: moment === 'saved' ? this.#age : 0 }
  }
}
