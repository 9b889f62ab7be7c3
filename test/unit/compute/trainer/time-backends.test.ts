import { createRequire } from 'node:module'
import test from 'ava'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import { fileWith } from '../../../support/data-files.ts'
import { processFolder, tinyTextFile } from '../../../support/tiny-text.ts'
import { tinyTrainerConfig } from '../../../support/tiny-trainer.ts'

const require = createRequire(import.meta.url)

/** Stands in for a WebGPU device that wins the probe. The provider that `SLOW_PROVIDER` names is slow at all else. */
const standIn = fileWith(
  'gpu.cjs',
  `const ort = require(${JSON.stringify(require.resolve('onnxruntime-node'))})
  const create = ort.InferenceSession.create.bind(ort.InferenceSession)
  ort.InferenceSession.create = async (model, options) => {
    const [provider] = options.executionProviders
    const session = await create(model, { ...options, executionProviders: ['cpu'], preferredOutputLocation: {} })
    const run = session.run.bind(session)
    session.run = async (...inputs) => {
      if (provider === 'webgpu' && session.outputNames.join() === 'mean') return { mean: new ort.Tensor(Float32Array.of(0), [1, 1]) }
      if (provider === process.env.SLOW_PROVIDER) await new Promise(resolve => setTimeout(resolve, 200))
      return await run(...inputs)
    }
    return session
  }`,
)
require(standIn)
// The probe runs in a child process.
process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --require ${JSON.stringify(standIn)}`
for (const vendor of ['CUDA', 'HIP', 'ROCR']) delete process.env[`${vendor}_VISIBLE_DEVICES`]
const config = tinyTrainerConfig(tinyTextFile(processFolder()))

/** Returns the backend, the notices and the loss of the first two steps. */
async function train(backend: 'auto' | 'cpu' | 'webgpu', slow: string) {
  process.env.SLOW_PROVIDER = slow
  const notices: string[] = []
  const losses: number[] = []
  // On an odd number of threads above one, a step on the CPU is one run of one session.
  const own = { ...config.own, compute: { backend, threads: 3 } }
  const trainer = await buildTrainer({ ...config, own }, { onNotice: ({ message }) => void notices.push(message) })
  await trainer.run(2, ({ loss }) => void losses.push(loss), new AbortController().signal)
  await trainer.close()
  return { backend: trainer.description.backend, notices, losses }
}

test.serial(
  'auto leaves a GPU that wins the probe but loses the real step, and trains as without the trial',
  async t => {
    const { backend, notices, losses } = await train('auto', 'webgpu')
    t.is(backend, 'cpu')
    t.regex(notices.join(), /step of this job takes \d+ ms on webgpu and \d+ ms on cpu/)
    t.is(losses.length, 2)
    t.deepEqual(losses, (await train('cpu', '')).losses)
  },
)

test.serial('auto keeps a GPU that wins the real step, and a named one is not timed', async t => {
  t.is((await train('auto', 'cpu')).backend, 'webgpu')
  t.is((await train('webgpu', 'webgpu')).backend, 'webgpu')
})
