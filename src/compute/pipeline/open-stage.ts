import type { Clock } from '../../core/clock.ts'
import { requireCombinable } from '../../core/combinations/conflicts.ts'
import type { Division } from '../../core/part-layout.ts'
import type { StageHost } from '../../core/stage-host.ts'
import type { TrainingMemory } from '../engine/engine.ts'
import { onnxEngine } from '../engine/onnx-engine.ts'
import { Orthogonalizers } from '../engine/orthogonalize.ts'
import { openHead } from '../engine/stage/head-graph.ts'
import { openRow } from '../engine/stage/row-graph.ts'
import type { Stage } from '../models/stages.ts'
import { createOptimizer } from '../optim/registry.ts'
import { HostReplica } from '../replica/host-replica.ts'
import type { OpenReplicaInit } from '../replica/open-replica.ts'
import type { ComputeInit } from '../trainer/trainer-config.ts'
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
 * @throws MurmurError `KERNEL_UNSUPPORTED`
 */
export async function openStage(stage: Stage & Pick<StageHost, 'layouts'>, init: OpenStageInit): Promise<OpenedStage> {
  const { layout, parameters, arena, threads, count } = init
  const microBatches = microBatchesOf(init.batchSize)
  const slots = Math.min(inFlight(count), microBatches)
  const batchSize = init.batchSize / microBatches
  const memory = { layout, parameters, gradients: arena.floats(layout.length) }
  const row = ownRow(await openRow(stage, memory, { batchSize, slots, threads, arena }))
  const head = stage.head && (await openHead(stage.head, memory, { batchSize, threads }))
  return assembleStage(stage, { memory, row, head }, { ...init, microBatches })
}

/** The replica around a stage's graphs. */
export function assembleStage(
  stage: Stage & Pick<StageHost, 'layouts'>,
  graphs: Pick<StageGraphComponents, 'row' | 'head' | 'divide'> & { memory: TrainingMemory },
  init: OpenStageInit & { microBatches: number },
): OpenedStage {
  const { arena, threads, clock, compute, index, count, microBatches } = init
  const { memory, row } = graphs
  const host = new StageGraph(
    { ...graphs, clock, compute, orthogonalizers: new Orthogonalizers(onnxEngine({ threads })) },
    {
      index,
      count,
      layouts: stage.layouts,
      activations: stage.output.shape.reduce((product, size) => product * size, init.batchSize / microBatches),
      microBatches,
      overlap: init.lockstep ? 0 : Math.min(row.slots.length, microBatches - 1),
      threads,
    },
  )
  const replica = new HostReplica(
    { graph: host, optimizer: createOptimizer(init.optimizer), memory, arena },
    { microBatches: 1, gradientClip: init.gradientClip },
  )
  return { replica, host }
}

/**
 * Stages and slices run on the CPU in float32, and the run says how many micro-batches they have.
 * @throws MurmurError `USAGE`
 */
export function requirePlainCompute(
  { kind }: Division,
  { backend = 'cpu', precision = 'float32', microBatches = 1 }: ComputeInit,
): void {
  const form = { stages: kind === 'stage', slices: kind === 'slice' }
  if (backend !== 'auto')
    requireCombinable({ ...form, [backend]: true }, { option: '--backend', expected: 'cpu', got: backend })
  requireCombinable(
    { ...form, mixed: precision === 'mixed' },
    { option: '--precision', expected: 'float32', got: precision },
  )
  requireCombinable(
    { ...form, microBatches: microBatches !== 1 },
    { option: '--micro-batches', expected: 1, got: microBatches },
  )
}
