import { examplesOf } from '../data/examples/example-batch.ts'
import type { TrainingGraph, TrainingMemory } from '../engine/engine.ts'
import type { PythonWorker } from './python-worker.ts'

interface PytorchGraphInit {
  /** Length of a window of text. */
  context: number
  threads: number
  /** See `CompileGraphInit`. */
  clip: number | undefined
  /** Called when the worker has had to change how it fits the model into memory, with a summary of the new plan. */
  onNotice(message: string, summary: string | undefined): void
}

/**
 * Returns a training graph that a Python worker computes, which must have loaded a base. The graph takes whole batches,
 * and its `release` closes the worker.
 */
export function pytorchGraph(
  worker: PythonWorker,
  memory: TrainingMemory,
  { context, threads, clip, onNotice }: PytorchGraphInit,
): TrainingGraph {
  const run = async (
    task: string,
    fields: object,
    signal?: AbortSignal,
    into?: Float32Array,
  ): Promise<Float32Array> => {
    const { values, notice, summary } = await worker.request<{ notice?: string; summary?: string }>(task, fields, {
      values: memory.parameters,
      into,
      signal,
    })
    if (notice) onNotice(notice, summary)
    return values
  }
  return {
    backend: 'pytorch',
    threads,
    activationBytes: undefined,
    async lossAndGradients(batch, { signal } = {}) {
      const [loss] = await run('gradients', { examples: examplesOf(batch, context), clip }, signal, memory.gradients)
      return loss!
    },
    async evaluate(batch) {
      const asked = !batch.inputs && { best: true }
      const [loss, accuracy, ...best] = await run('evaluate', { examples: examplesOf(batch, context), ...asked })
      return { loss: loss!, metrics: { accuracy: accuracy! }, ...(asked && { best }) }
    },
    async orthogonalize() {}, // no tensor of an adapter has `matrices`
    release: () => worker.close(),
  }
}
