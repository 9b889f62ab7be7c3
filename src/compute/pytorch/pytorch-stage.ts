import type { Batch, TrainingMemory } from '../engine/engine.ts'
import type { SequenceGraphs } from '../pipeline/adapted-stage.ts'
import type { PythonWorker } from './python-worker.ts'
import { SentVector } from './sent-vector.ts'

/**
 * Returns the passes of a pipeline stage that a Python worker has loaded. Their `release` closes the worker. The
 * adapter and its predicted weights go to the device only when they have changed, and the gradient comes back once a
 * step.
 * @param onNotice called when the worker has had to change how it fits the model into memory
 */
export function pytorchStage(
  worker: PythonWorker,
  { parameters, gradients }: TrainingMemory,
  onNotice: (message: string) => void,
): SequenceGraphs {
  const run = async (task: string, fields: object, values?: Float32Array, into?: Float32Array) => {
    const reply = await worker.request<{ notice?: string }>(task, fields, { values, into })
    if (reply.notice) onNotice(reply.notice)
    return reply.values
  }
  const onDevice = { adapter: new SentVector(), predicted: new SentVector() }
  const send = async (kind: keyof typeof onDevice, values: Float32Array): Promise<void> => {
    const changed = onDevice[kind].ifChanged(values)
    if (changed) await run('set_adapter', { predicted: kind === 'predicted' }, changed)
  }
  const head = (batch: Batch, gradient?: Float32Array): Promise<Float32Array> =>
    run('head', { ...targetsOf(batch), trains: gradient !== undefined }, batch.inputs as Float32Array, gradient)
  return {
    async forward(slot, { inputs, packing: { prefix, sizes }, trains, predicted }, output) {
      await send(predicted ? 'predicted' : 'adapter', predicted ?? parameters)
      const fields = { slot, trains, prefix, sizes, predicted: predicted !== undefined }
      if (inputs instanceof Float32Array) await run('forward', fields, inputs, output)
      else await run('forward', { ...fields, tokens: [...inputs] }, undefined, output)
    },
    async backward(slot, outputGradient, counts, gradient) {
      await send('adapter', parameters)
      await run('backward', { slot, counts }, outputGradient, gradient)
    },
    async collect() {
      await run('collect', {}, undefined, gradients)
    },
    head: {
      async lossAndGradients(batch) {
        const gradient = new Float32Array(batch.inputs!.length)
        const [loss] = await head(batch, gradient)
        return { loss: loss!, gradient }
      },
      async evaluate(batch) {
        const [loss, accuracy] = await head(batch)
        return { loss: loss!, metrics: { accuracy: accuracy! } }
      },
      async release() {},
    },
    release: () => worker.close(),
  }
}

function targetsOf({ rows, targets }: Batch): { rows: number[]; targets: number[]; weight: number } {
  return { rows: [...rows!], targets: [...targets!], weight: 1 / targets!.length }
}
