import { sharedFloats } from '../../core/vectors/parameters.ts'
import type { WeightFormat } from '../decoder/weight-format.ts'
import type { TrainingGraph, TrainingMemory } from '../engine/engine.ts'
import type { Model } from '../models/model.ts'
import { fakeQuantize } from '../weights/fake-quantize.ts'

/**
 * Quantization-aware training. The graph reads a rounded copy of the parameters, and its gradient updates the float32 ones: the
 * straight-through estimator (Bengio et al. 2013, arXiv:1308.3432). Optimizers, checkpoints and exchanges never see the copy.
 */
export async function quantizedGraph(
  model: Model,
  weights: WeightFormat,
  memory: TrainingMemory,
  compile: (memory: TrainingMemory) => Promise<TrainingGraph>,
): Promise<TrainingGraph> {
  const rounded = { ...memory, parameters: sharedFloats(memory.layout.length) }
  const graph = await compile(rounded)
  // The parameters are rounded before every pass, since exchanges and restored checkpoints change them too.
  const round = (): void => fakeQuantize(model, weights, memory, rounded)
  return {
    backend: graph.backend,
    threads: graph.threads,
    activationBytes: graph.activationBytes,
    lossAndGradients(batch, init) {
      round()
      return graph.lossAndGradients(batch, init)
    },
    evaluate(batch) {
      round()
      return graph.evaluate(batch)
    },
    orthogonalize: (vector, layout) => graph.orthogonalize(vector, layout),
    release: () => graph.release(),
  }
}
