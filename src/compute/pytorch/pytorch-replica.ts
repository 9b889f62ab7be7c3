import type { ParameterLayout } from '../../core/model/layout.ts'
import type { SparseCall } from '../../core/vectors/parameters.ts'
import type { Batch, Measurement } from '../engine/engine.ts'
import { optimizerState } from '../optim/registry.ts'
import type { UpdateSettings } from '../optim/update-settings.ts'
import {
  type Replica,
  type ReplicaVectors,
  refuseReduce,
  type StateRange,
  type UpdateInit,
  type UpdateReport,
} from '../replica/replica.ts'
import type { SiteExpert } from '../replica/site-expert.ts'
import { optimizerStep } from './optimizer-step.ts'
import type { PytorchPasses } from './pytorch-passes.ts'

interface PytorchReplicaComponents {
  passes: PytorchPasses
  /** The layout of the shared adapter, and of the expert. */
  layout: ParameterLayout
  expert?: SiteExpert | undefined
}

/** Names a vector on the device. */
interface Place {
  owner: 'shared' | 'expert'
  vector: string
}

const PARAMETERS: Place = { owner: 'shared', vector: 'parameters' }

/**
 * A replica whose adapter, expert and optimizer state stay on PyTorch's device. A step is one request, and only its loss
 * and gradient norm come back. The other side is python/src/murmur_mesh/_worker/replica.py.
 */
export class PytorchReplica implements Replica {
  readonly backend = 'pytorch'
  readonly threads: number
  readonly layout: ParameterLayout
  readonly optimizerState: Replica['optimizerState']
  readonly scoredTogether: number | undefined
  changes = 0
  readonly #c: PytorchReplicaComponents
  readonly #settings: UpdateSettings
  /** The room for `visitState`, which is reused because fresh pages cost more than the copy. */
  #visited = new Float32Array(0)
  /** A failure of `workSparse`. It ends training, which could no longer reach other sites. */
  #failure: unknown

  private constructor(components: PytorchReplicaComponents, settings: UpdateSettings) {
    this.#c = components
    this.#settings = settings
    this.threads = components.passes.threads
    this.layout = components.layout
    this.optimizerState = optimizerState(settings.optimizer, components.layout)
    this.scoredTogether = components.passes.scoredTogether
  }

  /** @param parameters the shared adapter's initial parameters */
  static async open(
    components: PytorchReplicaComponents,
    parameters: Float32Array,
    settings: UpdateSettings,
  ): Promise<PytorchReplica> {
    const { passes, expert } = components
    const replica = new PytorchReplica(components, settings)
    await passes.worker.request('hold', { state: Object.keys(replica.optimizerState), expert: expert !== undefined })
    await replica.write(parameters)
    await expert?.moveTo({
      save: into => replica.#save('expert', into),
      restore: (...vectors) => replica.#restore('expert', ...vectors),
    })
    return replica
  }

  get waitedMs(): number {
    return this.#c.passes.rehearsedMs
  }

  /** Ignores `signal`: the worker would still make a step that was given up here. */
  async update(batch: Batch, init: UpdateInit): Promise<UpdateReport> {
    refuseReduce(init, this.backend)
    if (this.#failure) throw this.#failure
    const { passes, expert } = this.#c
    const { learningRate, age, position, stepsLeft = 0, meanwhile } = init
    expert?.beginStep(age, position)
    const planned = await expert?.planUpdate(learningRate)
    const steps = {
      shared: optimizerStep(this.#settings, init),
      expert: planned && optimizerStep(this.#settings, planned),
    }
    this.changes++
    const measured = await passes.compute('update', batch, { steps, steps_left: stepsLeft }, { meanwhile })
    if (planned && measured.every(Number.isFinite)) expert?.onUpdated()
    return { loss: measured[0]!, gradientNorm: measured[1]! }
  }

  evaluate(batch: Batch): Promise<Measurement> {
    const { passes, expert } = this.#c
    return passes.measure('validate', batch, { with_expert: expert?.isLeftOut === false })
  }

  read(offset: number, into: Float32Array): Promise<void> {
    return this.#read(PARAMETERS, offset, into)
  }

  write(parameters: Float32Array): Promise<void> {
    return this.#write(PARAMETERS, 0, parameters)
  }

  async add(offset: number, delta: Float32Array, scale: number): Promise<void> {
    if (delta.length === 0) return
    this.changes++
    await this.#c.passes.worker.request('add', { offset, scale }, { values: delta })
  }

  async slope(offset: number, delta: Float32Array): Promise<number | undefined> {
    return (await this.#c.passes.worker.request('slope', { offset }, { values: delta })).values[0]
  }

  workSparse({ fields, bytes }: SparseCall, bias: number): Promise<SparseCall> {
    this.changes++
    return this.#c.passes.worker.request<SparseCall>('sparse', { fields, bias }, { values: bytes }).then(
      reply => ({ fields: reply.fields, bytes: reply.bytes }),
      (error: unknown) => {
        this.#failure ??= error
        throw error
      },
    )
  }

  async visitState({ name, offset, length, writes }: StateRange, visit: (values: Float32Array) => void): Promise<void> {
    if (this.#visited.length < length) this.#visited = new Float32Array(length)
    const [place, values] = [{ ...PARAMETERS, vector: name }, this.#visited.subarray(0, length)]
    await this.#read(place, offset, values)
    visit(values)
    if (writes) await this.#write(place, offset, values)
  }

  save(into: ReplicaVectors): Promise<void> {
    return this.#save('shared', into)
  }

  restore(parameters: Float32Array, optimizer?: ReplicaVectors['optimizer']): Promise<void> {
    return this.#restore('shared', parameters, optimizer)
  }

  release(): Promise<void> {
    return this.#c.passes.worker.close()
  }

  async #save(owner: Place['owner'], { parameters, optimizer }: ReplicaVectors): Promise<void> {
    await this.#read({ ...PARAMETERS, owner }, 0, parameters)
    for (const [vector, { values }] of Object.entries(optimizer)) await this.#read({ owner, vector }, 0, values)
  }

  async #restore(owner: Place['owner'], parameters: Float32Array, state?: ReplicaVectors['optimizer']): Promise<void> {
    await this.#write({ ...PARAMETERS, owner }, 0, parameters)
    for (const vector of Object.keys(this.optimizerState))
      await this.#write({ owner, vector }, 0, state?.[vector]?.values)
  }

  async #read(place: Place, offset: number, into: Float32Array): Promise<void> {
    await this.#c.passes.worker.request('read', { ...place, offset, length: into.length }, { into })
  }

  /** Without `values`, the whole vector becomes zero. */
  async #write(place: Place, offset: number, values: Float32Array | undefined): Promise<void> {
    if (place.vector === PARAMETERS.vector) this.changes++
    await this.#c.passes.worker.request('write', { ...place, offset }, { values })
  }
}
