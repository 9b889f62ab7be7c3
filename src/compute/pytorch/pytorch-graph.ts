import type { TrainingGraph, TrainingMemory } from '../engine/engine.ts'
import type { PytorchPasses } from './pytorch-passes.ts'
import { SentVector } from './sent-vector.ts'

/**
 * Returns a training graph that a Python worker computes, for parameters and gradients in main memory. The graph takes
 * whole batches, and its `release` closes the worker.
 * @param clip see `CompileGraphInit`
 */
export function pytorchGraph(passes: PytorchPasses, memory: TrainingMemory, clip: number | undefined): TrainingGraph {
  const adapter = new SentVector()
  const withAdapter = async <T>(ask: (values: Float32Array | undefined) => Promise<T>): Promise<T> =>
    await ask(adapter.ifChanged(memory.parameters)).catch((error: unknown) => {
      adapter.forget()
      throw error
    })
  return {
    backend: 'pytorch',
    threads: passes.threads,
    activationBytes: undefined,
    lossAndGradients: (batch, { signal, meanwhile, stepsLeft = 0 } = {}) =>
      withAdapter(async values => {
        const init = { values, into: memory.gradients, signal, meanwhile }
        const [loss] = await passes.compute('gradients', batch, { clip, steps_left: stepsLeft }, init)
        return loss!
      }),
    evaluate: batch => withAdapter(values => passes.measure('evaluate', batch, {}, { values })),
    async orthogonalize() {}, // no tensor of an adapter has `matrices`
    release: () => passes.worker.close(),
  }
}
