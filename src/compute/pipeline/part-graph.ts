import type { Clock } from '../../core/clock.ts'
import type { StageHost } from '../../core/stage-host.ts'
import type { BackendName, TrainingMemory } from '../engine/engine.ts'
import type { Orthogonalizers } from '../engine/orthogonalize.ts'
import { type Compute, ComputingQueue } from './computing-queue.ts'
import { GatheredGradients } from './gathered-gradients.ts'
import type { StageRow } from './stage-row.ts'

export interface PartGraphComponents {
  clock: Pick<Clock, 'now' | 'turn'>
  /** Wraps each computation. @default it runs as it is */
  compute?: Compute | undefined
  orthogonalizers: Pick<Orthogonalizers, 'run' | 'release'>
  /** Computations add up gradients here, and a step leaves their mean. */
  memory: Pick<TrainingMemory, 'layout' | 'gradients'>
  row?: Pick<StageRow, 'collect'>
}

export interface PartGraphInit extends Pick<StageHost, 'index' | 'count' | 'activations' | 'layouts'> {
  /** A step's micro-batches if they are equal, else 1. Each one's gradient is that of its mean loss, times this and its share. */
  microBatches: number
  threads: number
  /** @default 'cpu' */
  backend?: BackendName | undefined
}

/** What the training graphs of a stage and of a slice share: a queue of computations, and gradients that add up to those of a step. */
export class PartGraph {
  readonly backend: BackendName
  readonly threads: number
  readonly index: number
  readonly count: number
  readonly activations: number
  readonly places: number
  readonly layouts: StageHost['layouts']
  protected readonly queue: ComputingQueue
  protected readonly gathered: GatheredGradients
  readonly #c: PartGraphComponents

  /** @param places micro-batches for which it has room */
  constructor(components: PartGraphComponents, init: PartGraphInit, places: number) {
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
    return this.queue.compute('update', () => this.#c.orthogonalizers.run(vector, layout)) // the queue may wait for this update
  }
}
