import type { StageHost } from '../../core/model/shard-host.ts'
import type { Clock } from '../../core/time/clock.ts'
import { zeroBatch } from '../engine/batches.ts'
import type { BackendName, TracedBackend, TrainingMemory } from '../engine/engine.ts'
import { onnxEngine } from '../engine/onnx-engine.ts'
import { Orthogonalizers } from '../engine/orthogonalize.ts'
import { openHead } from '../engine/stage/head-graph.ts'
import { openRow } from '../engine/stage/row-graph.ts'
import type { Stage } from '../models/stages.ts'
import type { UpdateSettings } from '../optim/update-settings.ts'
import { buildReplica, type HostReplica } from '../replica/host-replica.ts'
import type { OpenReplicaInit } from '../replica/open-replica.ts'
import type { Compute } from './computing-queue.ts'
import type { MicroBatch } from './packed-passes.ts'
import { PredictedWeights } from './predicted-weights.ts'
import { StageGraph, type StageGraphComponents } from './stage-graph.ts'
import { ownRow } from './stage-row.ts'

export interface OpenStageInit
  extends Pick<OpenReplicaInit, 'layout' | 'parameters' | 'arena' | 'batchSize'>,
    UpdateSettings {
  clock: Clock
  /** The index of this stage, from 0. `count` is the number of stages. */
  index: number
  count: number
  threads: number
  /** Wraps each computation, so that a simulation can give it virtual time. @default it runs as it is */
  compute?: Compute | undefined
  /** Cancels the opening. */
  signal?: AbortSignal | undefined
}

export interface OpenedStage {
  replica: HostReplica
  host: StageGraph
}

/**
 * Returns the most micro-batches that a peer has between their forward and their backward pass: three for each stage,
 * so that all stages have work while some micro-batches are on the network or in a queue. They come from at most two
 * batches.
 * @param microBatches the most micro-batches that a batch has
 */
export const slotsFor = (stages: number, microBatches: number): number => Math.min(3 * stages, 2 * microBatches)

/**
 * The number of micro-batches in a step, if the batch can be divided so. The first and the last of a step leave some
 * stages idle: the more there are, the less that counts, but small ones compute slowly.
 */
const MOST_MICRO_BATCHES = 16

/**
 * Returns into how many equal micro-batches a batch is divided. This follows from the run's settings alone, so that
 * every peer knows the size of what passes between stages.
 */
export function microBatchesOf(batchSize: number, most = MOST_MICRO_BATCHES): number {
  let count = Math.min(batchSize, most)
  while (batchSize % count !== 0) count--
  return count
}

/**
 * Opens the replica of a peer that hosts one stage of a model.
 * @throws MurmurError `KERNEL_UNSUPPORTED`, `BACKEND_UNAVAILABLE`
 */
export async function openStage(
  stage: Stage & Pick<StageHost, 'layouts'>,
  init: OpenStageInit & { backend: TracedBackend },
): Promise<OpenedStage> {
  const { layout, parameters, arena, threads, count, backend } = init
  const microBatches = microBatchesOf(init.batchSize)
  const slots = slotsFor(count, microBatches)
  const batchSize = init.batchSize / microBatches
  const memory = { layout, parameters, gradients: arena.floats(layout.length) }
  const row = ownRow(await openRow(stage, memory, { batchSize, slots, threads, arena, backend }))
  const head = stage.head && (await openHead(stage.head, memory, { batchSize, threads, backend }))
  const { shape, dtype } = stage.row[0]!.input
  const batch = zeroBatch([
    ...(stage.head?.inputs(batchSize) ?? []),
    { name: 'inputs', shape: [batchSize, ...shape], dtype },
  ])
  const activations = stage.output.shape.reduce((product, size) => product * size, batchSize)
  const passes = { microBatches, activations, largest: { batch, share: 1 } }
  return await assembleStage(stage, { memory, row, head }, { ...init, ...passes })
}

/** Builds the replica around a stage's graphs. Any backend but `cpu` first tries out the `largest` micro-batch. */
export async function assembleStage(
  stage: Stage & Pick<StageHost, 'layouts'>,
  graphs: Pick<StageGraphComponents, 'row' | 'head' | 'divide'> & { memory: TrainingMemory },
  init: OpenStageInit & { microBatches: number; activations: number; backend: BackendName; largest: MicroBatch },
): Promise<OpenedStage> {
  const { arena, threads, clock, compute, index, count, microBatches, activations, backend } = init
  const { memory } = graphs
  const prediction = new PredictedWeights(memory.parameters, arena)
  const engine = onnxEngine({ threads, backend: backend === 'cuda' || backend === 'webgpu' ? backend : 'cpu' })
  const host = new StageGraph(
    { ...graphs, clock, compute, prediction, orthogonalizers: new Orthogonalizers(engine) },
    { index, count, layouts: stage.layouts, activations, microBatches, threads, backend },
  )
  if (backend !== 'cpu') {
    await host.rehearse(init.largest, init.signal).catch(async (error: unknown) => {
      await host.release()
      throw error
    })
  }
  return { replica: buildReplica(init, { graph: host, memory, arena, prediction }), host }
}
