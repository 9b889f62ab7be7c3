import type { Clock } from '../../core/clock.ts'
import type { StageHost } from '../../core/stage-host.ts'
import type { BackendName, Batch, TracedBackend, TrainingMemory } from '../engine/engine.ts'
import { onnxEngine } from '../engine/onnx-engine.ts'
import { Orthogonalizers } from '../engine/orthogonalize.ts'
import { openHead } from '../engine/stage/head-graph.ts'
import { openRow } from '../engine/stage/row-graph.ts'
import { zeroBatch } from '../engine/zero-batch.ts'
import type { Stage } from '../models/stages.ts'
import { createOptimizer } from '../optim/registry.ts'
import { HostReplica } from '../replica/host-replica.ts'
import type { OpenReplicaInit } from '../replica/open-replica.ts'
import type { Compute } from './computing-queue.ts'
import { StageGraph, type StageGraphComponents } from './stage-graph.ts'
import { ownRow } from './stage-row.ts'

export interface OpenStageInit
  extends Pick<OpenReplicaInit, 'layout' | 'parameters' | 'arena' | 'batchSize' | 'optimizer' | 'gradientClip'> {
  clock: Clock
  /** From 0, and how many there are. */
  index: number
  count: number
  threads: number
  /** Wraps each computation. @default it runs as it is */
  compute?: Compute | undefined
  /** Trains exactly like a peer with the whole model, but idles at the end of each step. @default false */
  lockstep?: boolean
  /** Cancels the opening. */
  signal?: AbortSignal | undefined
}

export interface OpenedStage {
  replica: HostReplica
  host: StageGraph
}

/**
 * Micro-batches of a peer between their forward and their backward pass, at most: three for each stage, so that all have work while others
 * are on the network or wait in a queue.
 */
export const inFlight = (stages: number): number => 3 * stages

/**
 * Micro-batches of a step, if the batch can be divided so. The first and the last of a step leave some stages idle: the more there are, the
 * less that counts, but small ones compute slowly.
 */
const MOST_MICRO_BATCHES = 16

/** Follows from the run, so that every peer knows the size of what passes between stages. */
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
  const slots = Math.min(inFlight(count), microBatches)
  const batchSize = init.batchSize / microBatches
  const memory = { layout, parameters, gradients: arena.floats(layout.length) }
  const row = ownRow(await openRow(stage, memory, { batchSize, slots, threads, arena, backend }))
  const head = stage.head && (await openHead(stage.head, memory, { batchSize, threads, backend }))
  const { shape, dtype } = stage.row[0]!.input
  const largest = zeroBatch([
    ...(stage.head?.inputs(batchSize) ?? []),
    { name: 'inputs', shape: [batchSize, ...shape], dtype },
  ])
  return await assembleStage(stage, { memory, row, head }, { ...init, microBatches, largest })
}

/** The replica around a stage's graphs. A device rehearses the `largest` micro-batch. */
export async function assembleStage(
  stage: Stage & Pick<StageHost, 'layouts'>,
  graphs: Pick<StageGraphComponents, 'row' | 'head' | 'divide'> & { memory: TrainingMemory },
  init: OpenStageInit & { microBatches: number; backend: BackendName; largest: Batch },
): Promise<OpenedStage> {
  const { arena, threads, clock, compute, index, count, microBatches, backend } = init
  const { memory, row } = graphs
  const engine = onnxEngine({ threads, backend: backend === 'cuda' || backend === 'webgpu' ? backend : 'cpu' })
  const host = new StageGraph(
    { ...graphs, clock, compute, orthogonalizers: new Orthogonalizers(engine) },
    {
      index,
      count,
      layouts: stage.layouts,
      activations: stage.output.shape.reduce((product, size) => product * size, init.batchSize / microBatches),
      microBatches,
      overlap: init.lockstep ? 0 : Math.min(row.slots.length, microBatches - 1),
      threads,
      backend,
    },
  )
  if (backend !== 'cpu') {
    await host.rehearse(init.largest, init.signal).catch(async (error: unknown) => {
      await host.release()
      throw error
    })
  }
  const replica = new HostReplica(
    { graph: host, optimizer: createOptimizer(init.optimizer), memory, arena },
    { microBatches: 1, gradientClip: init.gradientClip },
  )
  return { replica, host }
}
