import test from 'ava'
import type { TracedBackend } from '../../src/compute/engine/engine.ts'
import { onnxEngine } from '../../src/compute/engine/onnx-engine.ts'
import { Orthogonalizer } from '../../src/compute/engine/orthogonalize.ts'
import { deviceReplica } from '../../src/compute/replica/device-replica.ts'
import { isErrorCode } from '../../src/core/errors.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { keepShaders } from '../support/keep-shaders.ts'
import { needs } from '../support/prerequisites.ts'
import { webgpuProblem } from '../support/software-vulkan.ts'
import { hostReplicaOn, type MakeReplica, replicaSettings, replicaSuite } from './replica.ts'

const onWebgpu: MakeReplica = settings => deviceReplica('webgpu', new Float32Array(settings.layout.length), settings)

// In a process of its own: a driver's crash is one failed file.
const problem = await webgpuProblem()
if (problem) {
  needs(problem)('on webgpu: the replica suite', t => t.fail(problem))
} else {
  keepShaders(test)
  replicaSuite(test, 'on webgpu', onWebgpu, {
    reference: hostReplicaOn('cpu'),
    tolerance: { vectors: 1e-4, reports: 1e-3 },
  })

  test.serial('on webgpu: Muon updates more matrices of one shape than a shader has buffers', async t => {
    const layout = layoutParameters(
      Array.from({ length: 40 }, (_, i) => ({ name: `w${i}`, shape: [4, 4], part: '', matrices: 1 })),
    )
    const directionsOn = async (backend: TracedBackend) => {
      const vector = Float32Array.from({ length: layout.length }, (_, i) => Math.sin(i * i))
      const orthogonalizer = new Orthogonalizer(onnxEngine({ backend }), layout)
      await orthogonalizer.run(vector).finally(() => orthogonalizer.release())
      return vector
    }
    const [found, expected] = [await directionsOn('webgpu'), await directionsOn('cpu')]
    t.true(found.every((value, i) => Math.abs(value - expected[i]!) < 1e-4))
  })

  test.serial('on webgpu: mixed precision works, or the error names the missing feature', async t => {
    try {
      await (await onWebgpu({ ...replicaSettings, precision: 'mixed' })).release()
      t.log('the device has float16')
      t.pass()
    } catch (error) {
      t.true(isErrorCode(error, 'BACKEND_UNAVAILABLE') && /float16/.test(error.message), `${error}`)
    }
  })
}
