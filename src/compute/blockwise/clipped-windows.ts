import { addScaled } from '../../core/vectors/vector.ts'
import { microBatches } from '../engine/batches.ts'
import type { TrainingGraph, TrainingMemory } from '../engine/engine.ts'
import { clipping } from '../optim/clip.ts'

/**
 * Wraps a training graph for DP-SGD on text. The gradient becomes the sum of each window's own gradient, clipped to the
 * norm `clip`. The loss is the mean over the windows.
 */
export function clippedWindows(
  graph: TrainingGraph,
  { gradients }: TrainingMemory,
  { context, clip }: { context: number; clip: number },
): TrainingGraph {
  const sum = new Float32Array(gradients.length)
  return {
    ...graph,
    async lossAndGradients(batch, init) {
      const windows = microBatches(batch, batch.inputs!.length / context)
      let loss = 0
      sum.fill(0)
      for (const window of windows) {
        loss += (await graph.lossAndGradients(window, init)) / windows.length
        addScaled(sum, gradients, clipping(gradients, clip).scale)
      }
      gradients.set(sum)
      return loss
    },
  }
}
