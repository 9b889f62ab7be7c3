import { spawn } from 'node:child_process'
import { join } from 'node:path'
import test from 'ava'
import * as z from 'zod'
import { MurmurError } from '../../src/core/errors.ts'
import { Frames } from '../../src/core/frames/frames.ts'
import { Semaphore } from '../../src/core/time/semaphore.ts'
import type { SparseCall } from '../../src/core/vectors/parameters.ts'
import { DeviceWork } from '../../src/exchange/sparse/device-work.ts'
import { sparseWorkSuite } from '../compliance/sparse-work.ts'
import { PYTORCH_ON_CPU, python, withPython } from '../support/references.ts'
import { type Implementation, onHost, sparseSite } from '../support/sparse-site.ts'
import { noise } from '../support/sparse-updates.ts'

const replySchema = z.object({ fields: z.record(z.string(), z.unknown()) })
const turns = new Semaphore(1)
let started: { frames: Frames; stop(): void } | undefined
let trainers = 0
let sentBytes = 0

function start(): NonNullable<typeof started> {
  const child = spawn(python, [join(import.meta.dirname, 'sparse_trainer.py')], {
    // On a machine with a GPU, the cases run there.
    env: { ...PYTORCH_ON_CPU, CUDA_VISIBLE_DEVICES: undefined, ...process.env, PYTHONPATH: PYTORCH_ON_CPU.PYTHONPATH },
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const ended = () => new MurmurError({ code: 'TRAINER_FAILED', message: 'Python has ended' })
  const frames = new Frames({
    name: 'Python',
    output: child.stdin,
    chunks: child.stdout[Symbol.asyncIterator](),
    ended,
  })
  return { frames, stop: () => child.stdin.end() }
}

const ask = (message: object, payload?: ArrayBufferView): Promise<SparseCall> =>
  turns.run(async () => {
    started ??= start()
    started.frames.send(message, payload)
    sentBytes += payload?.byteLength ?? 0
    let bytes = new Uint8Array()
    const { fields } = await started.frames.receive(replySchema, (_, length) => {
      bytes = new Uint8Array(length)
      return [bytes]
    })
    return { fields, bytes }
  })

const inPytorch: Implementation = async (tensors, components) => {
  const trainer = trainers++
  await ask({ type: 'model', trainer, tensors })
  const parameters = {
    ...components.parameters,
    workSparse: ({ fields, bytes }: SparseCall) => ask({ type: 'sparse', trainer, fields }, bytes),
  }
  return {
    work: (await DeviceWork.open({ ...components, parameters, step: () => 0, onSpent: () => {} }))!,
    read: async vector => new Float32Array((await ask({ type: 'read', trainer, vector })).bytes.buffer),
    write: async (vector, values) => void (await ask({ type: 'write', trainer, vector }, values)),
  }
}

test.after.always(() => started?.stop())

sparseWorkSuite(withPython, 'in PyTorch', inPytorch, onHost(false))

withPython('updates that were folded during a long pause reach the trainer as a copy of the shared model', async t => {
  const length = 5000
  const [start, own] = [noise(length, 'start'), noise(length, 'own')]
  const site = await sparseSite(inPytorch, [{ name: 'w', shape: [50, 100], dtype: 'float32' }], start)
  await site.train(own)
  for (const round of [0, 1, 2, 3]) {
    await site.receive(noise(length, `${round}`), 1)
    await site.each(range => site.work.absorb(range))
  }
  const before = sentBytes
  await site.rebase()
  t.true(sentBytes - before < 5 * length, 'the entries alone would take eight bytes a value')
  const parameters = await site.read('parameters')
  t.true(parameters.every((value, i) => Math.abs(value - site.shared[i]! - own[i]!) < 1e-7))
})
