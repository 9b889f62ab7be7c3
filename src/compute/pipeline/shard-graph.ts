import type { StageHost } from '../../core/model/shard-host.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { BackendName, TrainingMemory } from '../engine/engine.ts'
import type { Orthogonalizers } from '../engine/orthogonalize.ts'
import { type Compute, ComputingQueue } from './computing-queue.ts'
import { GatheredGradients } from './gathered-gradients.ts'
import type { StageRow } from './stage-row.ts'

export interface ShardGraphComponents {
  clock: Pick<Clock, 'now' | 'turn'>
  /** Wraps each computation, so that a simulation can give it virtual time. @default it runs as it is */
  compute?: Compute | undefined
  orthogonalizers: Pick<Orthogonalizers, 'run' | 'release'>
  /** Computations add up gradients here, and a step leaves their mean. */
  memory: Pick<TrainingMemory, 'layout' | 'gradients'>
  row?: Pick<StageRow, 'collect'>
}

export interface ShardGraphInit extends Pick<StageHost, 'index' | 'count' | 'activations' | 'layouts'> {
  /**
   * The number of a step's micro-batches if they are equal, else 1. Each one's gradient is that of its mean loss, times
   * this number and its share.
   */
  microBatches: number
  threads: number
  /** @default 'cpu' */
  backend?: BackendName | undefined
}

/**
 * The base class of the training graphs of a pipeline stage and of a tensor-parallel slice. It has a queue of
 * computations, and adds up the gradients of micro-batches to those of a step.
 */
export class ShardGraph {
  readonly backend: BackendName
  readonly threads: number
  readonly index: number
  readonly count: number
  readonly activations: number
  readonly places: number
  readonly layouts: StageHost['layouts']
  protected readonly queue: ComputingQueue
  protected readonly gathered: GatheredGradients
  readonly #c: ShardGraphComponents

  /** @param places the number of micro-batches for which it has room */
  constructor(components: ShardGraphComponents, init: ShardGraphInit, places: number) {
    const { clock, memory, compute = (_, task) => task() } = components
    this.#c = components
    this.backend = init.backend ?? 'cpu'
    this.threads = init.threads
    this.index = init.index
    this.count = init.count
    this.activations = init.activations
    this.places = places
    this.layouts = init.layouts
    this.queue = new ComputingQueue(clock, compute)
    this.gathered = new GatheredGradients(
      { clock, queue: this.queue, collect: components.row?.collect },
      memory.gradients,
      init.microBatches,
    )
  }

  get isWaiting(): boolean {
    return this.gathered.isWaiting
  }

  get waitedMs(): number {
    return this.gathered.waitedMs
  }

  updated(): void {
    this.gathered.updated()
  }

  orthogonalize(vector: Float32Array, layout = this.#c.memory.layout): Promise<void> {
    // This bypasses the queue, whose passes may be waiting for this very update.
    return this.queue.compute('update', () => this.#c.orthogonalizers.run(vector, layout))
  }
}
