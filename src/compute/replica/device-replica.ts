import type { ParameterLayout } from '../../core/model/layout.ts'
import { microBatches, microBatchSeed, zeroBatch } from '../engine/batches.ts'
import { type Batch, type Measurement, meanMeasurement, type Precision, type TracedBackend } from '../engine/engine.ts'
import { measurementOf } from '../engine/evaluation-graph.ts'
import { lossScaleName } from '../engine/gradients.ts'
import { seedName, seedOf } from '../engine/random-values.ts'
import type { DeviceFeeds, DeviceResults } from '../engine/resident/device-session.ts'
import { nextName, stateName, sumName } from '../engine/resident/step-graph.ts'
import { type UpdateExpression, updateExpression } from '../engine/resident/update-expressions.ts'
import { feedsOf, parameterName } from '../engine/signature.ts'
import type { Model } from '../models/model.ts'
import { clipBounds } from '../optim/clip.ts'
import { UNPOOLED } from '../optim/pooling.ts'
import type { UpdateSettings } from '../optim/update-settings.ts'
import { DeviceVector } from './device-vector.ts'
import { LossScale } from './loss-scale.ts'
import { rehearse } from './rehearse.ts'
import {
  type Replica,
  type ReplicaVectors,
  refuseReduce,
  type StateRange,
  type UpdateInit,
  type UpdateReport,
} from './replica.ts'
import { StepSessions } from './step-sessions.ts'

export interface DeviceReplicaInit extends UpdateSettings {
  model: Model
  layout: ParameterLayout
  /** Examples in a batch. */
  batchSize: number
  /** Number of micro-batches per step. Must divide `batchSize`. */
  microBatches: number
  /** Precision of traced graphs; tfjs's own backends compute in float32. */
  precision: Precision
}

/**
 * Opens a replica in a device's memory. Parameters and optimizer state stay on the device, and the graph includes the
 * update: a step transfers only the loss and the gradient norm back.
 * @param parameters the initial parameters
 * @throws MurmurError `KERNEL_UNSUPPORTED`, `BACKEND_UNAVAILABLE`
 */
export async function deviceReplica(
  backend: TracedBackend,
  parameters: Float32Array,
  init: DeviceReplicaInit,
): Promise<Replica> {
  const update = updateExpression(init.optimizer, init.layout)
  const sessions = new StepSessions(backend, {
    ...init,
    batchSize: init.batchSize / init.microBatches,
    update,
  })
  const replica = new DeviceReplica(backend, init, update, sessions)
  try {
    await replica.settleFrozen()
    await replica.restore(parameters)
    const zeros = zeroBatch(init.model.inputs(init.batchSize))
    await rehearse(backend, init.precision, async () => {
      await replica.evaluate(zeros)
      await replica.update(zeros, { learningRate: 0, age: 0, seed: 0 })
    })
    await replica.restore(parameters)
    return replica
  } catch (error) {
    await replica.release()
    throw error
  }
}

class DeviceReplica implements Replica {
  readonly backend: TracedBackend
  readonly threads = 1
  readonly layout: ParameterLayout
  readonly optimizerState: Replica['optimizerState']
  readonly #init: DeviceReplicaInit
  readonly #update: UpdateExpression
  readonly #lossScale: LossScale | undefined
  readonly #sessions: StepSessions
  readonly #parameters: DeviceVector
  readonly #frozen: DeviceVector | undefined
  /** The optimizer's state vectors, by name. */
  readonly #state: Readonly<Record<string, DeviceVector>>

  constructor(backend: TracedBackend, init: DeviceReplicaInit, update: UpdateExpression, sessions: StepSessions) {
    this.backend = backend
    this.layout = init.layout
    this.optimizerState = update.state
    this.#init = init
    this.#update = update
    this.#lossScale = init.precision === 'mixed' ? new LossScale() : undefined
    this.#sessions = sessions
    this.#parameters = new DeviceVector(backend, init.layout, parameterName)
    const { frozen } = init.model
    this.#frozen = frozen && new DeviceVector(backend, frozen.layout, parameterName)
    this.#frozen?.fill(frozen?.parameters)
    this.#state = Object.fromEntries(
      Object.entries(update.state).map(([name, layout]) => [name, new DeviceVector(backend, layout, stateName(name))]),
    )
  }

  /** Moves the frozen parameters to the device. Call it once, before anything is computed. */
  async settleFrozen(): Promise<void> {
    await this.#frozen?.settle()
  }

  async update(batch: Batch, init: UpdateInit): Promise<UpdateReport> {
    refuseReduce(init, this.backend)
    if (!this.#lossScale) return await this.#attempt(batch, init)
    return await this.#lossScale.step(scale => this.#attempt(batch, init, scale))
  }

  async #attempt(
    batch: Batch,
    { learningRate, age, seed, norms, pooling = UNPOOLED }: UpdateInit,
    lossScale = 1,
  ): Promise<UpdateReport> {
    const constant = { ...this.#parameterFeeds(), [lossScaleName]: Float32Array.of(lossScale) }
    const parts = microBatches(batch, this.#init.microBatches)
    let loss = 0
    let sums: DeviceResults['device'] = {}
    try {
      for (const [i, part] of parts.slice(0, -1).entries()) {
        const session = await this.#sessions.accumulation(i > 0)
        const { host, device } = await session.run({
          ...constant,
          ...this.#sumFeeds(sums),
          ...feedsOf(part),
          [seedName]: seedOf(microBatchSeed(seed, i)),
        })
        loss += host.loss![0]!
        release(sums)
        sums = device
      }
      const scalars = Object.entries({
        ...this.#update.at(learningRate, age, pooling),
        ...clipBounds(this.#init.gradientClip, norms),
      })
      const session = await this.#sessions.update()
      const { host, device } = await session.run({
        ...constant,
        ...Object.assign({}, ...Object.values(this.#state).map(vector => vector.feeds())),
        ...this.#sumFeeds(sums),
        ...feedsOf(parts.at(-1)!),
        [seedName]: seedOf(microBatchSeed(seed, parts.length - 1)),
        ...Object.fromEntries(scalars.map(([name, value]) => [name, Float32Array.of(value)])),
      })
      loss += host.loss![0]!
      const gradientNorm = host.gradientNorm![0]!
      if (Number.isFinite(loss) && Number.isFinite(gradientNorm))
        for (const vector of this.#vectors()) vector.advance(device)
      else release(device)
      return { loss, gradientNorm }
    } finally {
      release(sums)
    }
  }

  async evaluate(batch: Batch): Promise<Measurement> {
    const session = await this.#sessions.evaluation()
    const parts: Measurement[] = []
    for (const part of microBatches(batch, this.#init.microBatches)) {
      const { host } = await session.run({ ...this.#parameterFeeds(), ...feedsOf(part) })
      parts.push(measurementOf(host))
    }
    return meanMeasurement(parts)
  }

  read(offset: number, into: Float32Array): Promise<void> {
    return this.#parameters.read(offset, into)
  }

  add(offset: number, delta: Float32Array, scale: number): Promise<void> {
    return this.#parameters.add(offset, delta, scale)
  }

  async visitState({ name, offset, length, writes }: StateRange, visit: (values: Float32Array) => void): Promise<void> {
    const before = new Float32Array(length)
    await this.#state[name]!.read(offset, before)
    const values = writes ? before.slice() : before
    visit(values)
    if (writes)
      await this.#state[name]!.add(
        offset,
        values.map((value, i) => value - before[i]!),
        1,
      )
  }

  async save(into: ReplicaVectors): Promise<void> {
    await this.#parameters.read(0, into.parameters)
    for (const [name, vector] of Object.entries(this.#state)) await vector.read(0, into.optimizer[name]!.values)
  }

  write(parameters: Float32Array): void {
    this.#parameters.fill(parameters)
  }

  async restore(parameters: Float32Array, optimizer?: ReplicaVectors['optimizer']): Promise<void> {
    this.#parameters.fill(parameters)
    for (const [name, vector] of Object.entries(this.#state)) vector.fill(optimizer?.[name]?.values)
  }

  async release(): Promise<void> {
    await Promise.all([...this.#vectors(), this.#frozen, this.#sessions].map(each => each?.release()))
  }

  #parameterFeeds(): DeviceFeeds {
    return { ...this.#frozen?.feeds(), ...this.#parameters.feeds() }
  }

  #vectors(): DeviceVector[] {
    return [this.#parameters, ...Object.values(this.#state)]
  }

  /** Returns the gradient sums after one micro-batch as inputs of the next one. */
  #sumFeeds(sums: DeviceResults['device']): DeviceFeeds {
    return Object.fromEntries(
      this.layout.tensors.flatMap(({ name }) => {
        const sum = sums[nextName(sumName(name))]
        return sum ? [[sumName(name), sum]] : []
      }),
    )
  }
}

function release(tensors: DeviceResults['device']): void {
  for (const tensor of Object.values(tensors)) tensor.release()
}
