import type { Batch } from '../engine/engine.ts'
import { HostReplica, type HostReplicaComponents } from '../replica/host-replica.ts'
import type { ReplicaVectors, UpdateInit, UpdateReport } from '../replica/replica.ts'
import type { PredictedWeights } from './predicted-weights.ts'
import type { StageGraph } from './stage-graph.ts'

interface StageReplicaComponents extends HostReplicaComponents {
  graph: StageGraph
  /** The predicted weights for stale passes. Without them, such passes read the parameters as they are. */
  prediction?: PredictedWeights
}

/** The replica of a stage, whose predicted weights follow every change of its parameters. */
export class StageReplica extends HostReplica {
  readonly #c: StageReplicaComponents

  constructor(components: StageReplicaComponents, gradientClip: number) {
    super(components, { microBatches: 1, gradientClip })
    this.#c = components
  }

  override update(batch: Batch, init: UpdateInit): Promise<UpdateReport> {
    const { graph, prediction } = this.#c
    graph.isLastStep = init.isLast ?? false
    const beforeChange = (): void => {
      prediction?.beforeUpdate()
      init.beforeChange?.()
    }
    return super.update(batch, { ...init, beforeChange })
  }

  override add(offset: number, delta: Float32Array, scale: number): Promise<void> {
    this.#c.prediction?.add(offset, delta, scale)
    return super.add(offset, delta, scale)
  }

  override restore(parameters: Float32Array, optimizer?: ReplicaVectors['optimizer']): Promise<void> {
    this.#c.prediction?.forget()
    return super.restore(parameters, optimizer)
  }
}
