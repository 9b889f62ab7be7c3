import test from 'ava'
import { chooseBackend } from '../../../../src/compute/engine/choose-backend.ts'
import type { BackendName } from '../../../../src/compute/engine/engine.ts'
import { MurmurError } from '../../../../src/core/errors.ts'

/** The choice on a machine where some backends work, and some of those are accelerators. */
async function choose(works: readonly BackendName[], accelerated: readonly BackendName[] = []) {
  const asked: BackendName[] = []
  const { backend, why } = await chooseBackend(async name => {
    asked.push(name)
    const found = `${name} was tried`
    return { name, installed: true, works: works.includes(name), accelerated: accelerated.includes(name), found }
  })
  return { backend, why, asked }
}

for (const vendor of ['CUDA', 'HIP', 'ROCR']) delete process.env[`${vendor}_VISIBLE_DEVICES`]

const everything: readonly BackendName[] = ['cpu', 'webgpu', 'cuda', 'tensorflow', 'javascript']

test('the first accelerator is selected, and later backends are not tried', async t => {
  t.deepEqual(await choose(everything, ['cuda', 'webgpu', 'tensorflow']), {
    backend: 'cuda',
    why: 'cuda was tried',
    asked: ['cuda'],
  })
  t.is((await choose(everything, ['webgpu', 'tensorflow'])).backend, 'webgpu')
  t.is((await choose(everything, ['tensorflow'])).backend, 'tensorflow')
})

test.serial('WebGPU is not even probed where cards are allotted, since it cannot be told one', async t => {
  t.teardown(() => void delete process.env.CUDA_VISIBLE_DEVICES)
  for (const cards of ['', '1']) {
    process.env.CUDA_VISIBLE_DEVICES = cards
    const { backend, why, asked } = await choose(everything, ['webgpu'])
    t.deepEqual([backend, asked.includes('webgpu')], ['cpu', false])
    t.regex(why, /CUDA_VISIBLE_DEVICES/)
  }
})

test('the cpu is preferred to WebGPU in software and to TensorFlow without a GPU', async t => {
  t.is((await choose(everything)).backend, 'cpu')
})

test('if onnxruntime does not work, the best backend of tfjs is selected', async t => {
  t.is((await choose(['tensorflow', 'javascript'])).backend, 'tensorflow')
  t.is((await choose(['javascript'])).backend, 'javascript')
})

test('an accelerator that does not work is not selected', async t => {
  t.is((await choose(['cpu'], ['cuda'])).backend, 'cpu')
})

test('it is an error if no backend works', async t => {
  const error = await t.throwsAsync(choose([]), { instanceOf: MurmurError })
  t.is(error.code, 'BACKEND_UNAVAILABLE')
})
