import { mock } from 'node:test'
import test, { type ExecutionContext } from 'ava'
import type { BuiltInBackend } from '../../../../src/compute/engine/engine.ts'
import { onFirstBackend } from '../../../../src/compute/engine/fallback.ts'
import { loadRuntime } from '../../../../src/compute/engine/runtime.ts'
import { openReplica } from '../../../../src/compute/replica/open-replica.ts'
import { initialParameters } from '../../../../src/compute/trainer/assemble-trainer.ts'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import { createArena } from '../../../../src/core/vectors/arena.ts'
import { parseSpecification } from '../../../../src/index.ts'
import { trainerConfig } from '../../../../src/run/model/trainer-settings.ts'
import { replicaSettings } from '../../../compliance/replica.ts'

/** Lets CUDA sessions open, on the CPU. With `failure` they fail to run, as the provider does without cuDNN or memory. */
async function pretendCuda(t: ExecutionContext, failure?: string): Promise<void> {
  const { InferenceSession } = await loadRuntime()
  const { create } = InferenceSession
  t.teardown(() => mock.restoreAll())
  mock.method(InferenceSession, 'create', async (model: Uint8Array, options: { executionProviders: string[] }) => {
    const session = await create(model, { ...options, executionProviders: ['cpu'] })
    if (failure && options.executionProviders.includes('cuda')) session.run = () => Promise.reject(new Error(failure))
    return session
  })
}

async function prefer(backend: BuiltInBackend) {
  const arena = createArena()
  const parameters = initialParameters(replicaSettings.model, replicaSettings.layout, 1, arena)
  const before = parameters.slice()
  const notices: string[] = []
  const replica = await onFirstBackend(
    { names: [backend, 'cpu'], first: 'preferred' },
    { onNotice: ({ message }) => notices.push(message) },
    name => openReplica(name, { ...replicaSettings, parameters, arena, microBatches: 2, threads: 1 }),
  )
  await replica.release()
  return { backend: replica.backend, notices, isUnchanged: before.every((value, i) => value === parameters[i]) }
}

test.serial('a GPU that fails in its first step gives way to the CPU', async t => {
  await pretendCuda(t, 'cuDNN is unavailable')
  const notices = ['The device of cuda cannot run this model: cuDNN is unavailable; cpu is used instead']
  t.deepEqual(await prefer('cuda'), { backend: 'cpu', notices, isUnchanged: true })
})

test.serial('a rehearsal that succeeds leaves the parameters as they were', async t => {
  await pretendCuda(t)
  t.deepEqual(await prefer('cuda'), { backend: 'cuda', notices: [], isUnchanged: true })
})

test.serial('webgpu declines all-reduce on opening, with the code that lets auto go on', async t => {
  const specification = parseSpecification('averaging: {algorithm: all-reduce}')
  const config = trainerConfig({ specification, partition: 0 }, { compute: { backend: 'webgpu' } })
  await t.throwsAsync(buildTrainer(config), { code: 'BACKEND_UNAVAILABLE', message: /keeps gradients on the device/ })
})
