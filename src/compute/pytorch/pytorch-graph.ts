import { examplesOf } from '../data/examples/example-batch.ts'
import type { TrainingGraph, TrainingMemory } from '../engine/engine.ts'
import type { PythonWorker } from './python-worker.ts'

interface PytorchGraphInit {
  /** Length of a window of text. */
  context: number
  threads: number
  /** See `CompileGraphInit`. */
  clip: number | undefined
  /** Called when the worker has had to change its plan, with the summary of the new one. */
  onNotice(message: string, summary: string | undefined): void
}

/** A training graph over a worker that has loaded a base. It takes whole batches, and closes the worker. */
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
      const asked = worker.revision >= 3 && !batch.inputs && { best: true }
      const [loss, accuracy, ...best] = await run('evaluate', { examples: examplesOf(batch, context), ...asked })
      return { loss: loss!, metrics: { accuracy: accuracy! }, ...(asked && { best }) }
    },
    async orthogonalize() {}, // no tensor of an adapter has `matrices`
    release: () => worker.close(),
  }
}
