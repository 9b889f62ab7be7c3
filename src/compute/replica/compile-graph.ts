import { blockwiseGraph } from '../blockwise/blockwise-graph.ts'
import { clippedWindows } from '../blockwise/clipped-windows.ts'
import { type BasePlan, isBlockwise } from '../blockwise/prepare-base.ts'
import { eagerEngine } from '../engine/eager/eager-engine.ts'
import {
  type BuiltInBackend,
  isEager,
  type Precision,
  type TrainingGraph,
  type TrainingMemory,
} from '../engine/engine.ts'
import { onnxEngine } from '../engine/onnx-engine.ts'
import type { Model } from '../models/model.ts'
import { compileClippedSums } from '../privacy/private-graph.ts'
import { type ExamplePacking, exampleGraph } from './example-graph.ts'

export interface CompileGraphInit {
  backend: BuiltInBackend
  threads?: number | undefined
  precision?: Precision
  batchSize: number
  microBatches: number
  /**
   * The largest norm of each example's gradient. The graph then gives their clipped sum. @default it gives their mean
   */
  clip?: number | undefined
  /** How to pack examples. Present if batches hold examples of any length. */
  packing?: ExamplePacking | undefined
  /** Computes a LoRA model block by block. @default as one graph */
  plan?: Pick<BasePlan, 'weights' | 'recomputes' | 'isOneGraph'> | undefined
}

/**
 * Compiles the training graph for a run's kind of batches. With `clip` or `packing` the graph takes a whole batch and
 * divides it itself; otherwise it takes a micro-batch.
 * @throws MurmurError `KERNEL_UNSUPPORTED`, `BACKEND_UNAVAILABLE`, `USAGE`
 */
export async function compileGraph(
  model: Model,
  memory: TrainingMemory,
  init: CompileGraphInit,
): Promise<TrainingGraph> {
  const { backend, threads, precision, batchSize, microBatches, clip, packing, plan } = init
  const together = batchSize / microBatches
  if (plan && !plan.isOneGraph && isBlockwise(model) && !isEager(backend)) {
    const engine = onnxEngine({ backend, threads, precision })
    const gradients = packing?.scratch ?? memory.gradients
    const graph = await blockwiseGraph({ engine, plan, memory: { ...memory, gradients } }, model)
    if (!packing) return clip === undefined ? graph : clippedWindows(graph, memory, { context: model.context, clip })
    // One graph serves all shapes.
    return await exampleGraph({ compileTraining: async () => graph }, model, memory, { ...packing, together, clip })
  }
  if (clip !== undefined && !packing) return await compileClippedSums(model, memory, { ...init, clip })
  const engine = isEager(backend) ? await eagerEngine(backend) : onnxEngine({ backend, threads, precision })
  return packing
    ? await exampleGraph(engine, model, memory, { ...packing, together, clip })
    : await engine.compileTraining(model, together, memory)
}
