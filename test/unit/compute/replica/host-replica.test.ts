import test from 'ava'
import type { GradientInit, TrainingGraph } from '../../../../src/compute/engine/engine.ts'
import { createOptimizer } from '../../../../src/compute/optim/registry.ts'
import { HostReplica } from '../../../../src/compute/replica/host-replica.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { createArena } from '../../../../src/core/vectors/arena.ts'

/** A graph whose gradient is 1 everywhere, unless the loss is scaled to more than float16 holds. */
function overflowingGraph(gradients: Float32Array, largest: number) {
  const runs: GradientInit[] = []
  const graph: TrainingGraph = {
    backend: 'cuda',
    threads: 1,
    activationBytes: undefined,
    async lossAndGradients(_, init = {}) {
      runs.push(init)
      gradients.fill((init.lossScale ?? 1) > largest ? Number.POSITIVE_INFINITY : 1)
      return 3
    },
    evaluate: async () => ({ loss: 3, metrics: {} }),
    orthogonalize: async () => {},
    release: async () => {},
  }
  return { graph, runs }
}

test('in mixed precision, a step that overflows is repeated with half the scale and the same seed, and updates once', async t => {
  const layout = layoutParameters([{ name: 'w', shape: [4], part: 'part-0' }])
  const arena = createArena()
  const memory = { layout, parameters: arena.floats(4), gradients: arena.floats(4) }
  const { graph, runs } = overflowingGraph(memory.gradients, 2 ** 14)
  const optimizer = createOptimizer({ kind: 'sgd', learningRate: 1, momentum: 0 })
  const replica = new HostReplica(
    { graph, optimizer, memory, arena },
    { microBatches: 1, gradientClip: 0, precision: 'mixed' },
  )
  const step = { learningRate: 0.5, age: 0, seed: 7 }
  t.deepEqual(await replica.update({ x: new Float32Array(1) }, step), { loss: 3, gradientNorm: 2 })
  t.deepEqual([...memory.parameters], [-0.5, -0.5, -0.5, -0.5])
  t.deepEqual(
    runs.map(({ lossScale, seed }) => [lossScale, seed]),
    [16, 15, 14].map(power => [2 ** power, 7]),
  )
  await replica.update({ x: new Float32Array(1) }, step)
  t.is(runs.length, 4)
})

test('a slope is taken from the gradient, also where the optimizer overwrites that', async t => {
  const layout = layoutParameters([{ name: 'w', shape: [2, 2], part: 'part-0', matrices: 1 }])
  const arena = createArena()
  const memory = { layout, parameters: arena.floats(4), gradients: arena.floats(4) }
  const { graph } = overflowingGraph(memory.gradients, 2)
  const orthogonalize = async (vector: Float32Array) => void vector.fill(-9)
  const optimizer = createOptimizer({ kind: 'muon', learningRate: 1 })
  const components = { graph: { ...graph, orthogonalize }, optimizer, memory, arena }
  const replica = new HostReplica(components, { microBatches: 1, gradientClip: 0 })
  const batch = { x: new Float32Array(1) }
  await replica.update(batch, { learningRate: 0.5, age: 0, seed: 7 })
  t.is(replica.slope(1, Float32Array.of(2, 3)), undefined) // asked for the first time
  await replica.update(batch, { learningRate: 0.5, age: 1, seed: 7 })
  t.is(replica.slope(1, Float32Array.of(2, 3)), 5)
})
