import { rawBytes } from '../../core/raw-bytes.ts'
import type { Batch, TrainingMemory } from '../engine/engine.ts'
import type { SequenceGraphs } from '../pipeline/adapted-stage.ts'
import type { PythonWorker } from './python-worker.ts'

/**
 * The passes of a worker that has loaded a stage, which they close. The adapter goes to the device only when it has changed, and its
 * gradient comes back once a step.
 * @param onNotice called when the worker has had to change its plan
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
  // Steps, exchanges and recovery all write the parameters. The worker's begin as zeros too.
  const onDevice = new Float32Array(parameters.length)
  const sendAdapter = async (): Promise<void> => {
    if (Buffer.compare(rawBytes(onDevice), rawBytes(parameters)) === 0) return
    onDevice.set(parameters)
    await run('set_adapter', {}, onDevice)
  }
  const head = (batch: Batch, gradient?: Float32Array): Promise<Float32Array> =>
    run('head', { ...targetsOf(batch), trains: gradient !== undefined }, batch.inputs as Float32Array, gradient)
  return {
    async forward(slot, inputs, trains, output) {
      await sendAdapter()
      if (inputs instanceof Float32Array) await run('forward', { slot, trains }, inputs, output)
      else await run('forward', { slot, trains, tokens: [...inputs] }, undefined, output)
    },
    async backward(slot, outputGradient, counts, gradient) {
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

/** Without padding. The other targets of a sequence have one weight. */
function targetsOf({ rows, targets, weights }: Batch): { rows: number[]; targets: number[]; weight: number } {
  const counted = [...targets!.keys()].filter(i => weights?.[i] !== 0)
  return {
    rows: counted.map(i => rows?.[i] ?? i),
    targets: counted.map(i => targets![i]!),
    weight: weights?.[0] ?? 1 / targets!.length,
  }
}
