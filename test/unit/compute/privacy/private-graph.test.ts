import test from 'ava'
import type { TrainingGraph } from '../../../../src/compute/engine/engine.ts'
import { type PrivacyPlanInit, planPrivacy } from '../../../../src/compute/privacy/privacy-plan.ts'
import { privateGraph } from '../../../../src/compute/privacy/private-graph.ts'
import { random } from '../../../../src/core/math/random.ts'
import { SecretRandom } from '../../../../src/core/math/secret-random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { createArena } from '../../../../src/core/vectors/arena.ts'
import { relativeError } from '../../../support/relative-error.ts'

const LENGTH = 3000
const CLIP = 2

function seeded(name: string, onDraw?: () => void): SecretRandom {
  const stream = random(name)
  return new SecretRandom(words => {
    onDraw?.()
    for (const i of words.keys()) words[i] = stream.integer(2 ** 32)
  })
}

/** Every element of the clipped sum is the sum of the batch. */
function gradientsOf(batch: readonly number[], run: PrivacyPlanInit, whileComputing?: (draws: number) => void) {
  const arena = createArena()
  const layout = layoutParameters([{ name: 'w', shape: [LENGTH], part: 'part-0' }])
  const memory = { layout, parameters: arena.floats(LENGTH), gradients: arena.floats(LENGTH) }
  let draws = 0
  const graph: TrainingGraph = {
    backend: 'cpu',
    threads: 1,
    activationBytes: 0,
    lossAndGradients: async ({ x }, init) => {
      if (whileComputing) init?.meanwhile?.()
      whileComputing?.(draws)
      memory.gradients.fill((x as Float32Array).reduce((sum, value) => sum + value, 0))
      return 3
    },
    evaluate: async () => ({ loss: 0, metrics: {} }),
    orthogonalize: async () => {},
    release: async () => {},
  }
  const plan = planPrivacy({ epsilon: 8, clip: CLIP }, run)
  const private_ = privateGraph(graph, memory, { plan, random: seeded('noise', () => draws++) })
  const loss = private_.lossAndGradients({ x: Float32Array.from(batch) })
  return { plan, loss, gradients: loss.then(() => memory.gradients) }
}

const mean = (values: Float32Array) => values.reduce((sum, value) => sum + value, 0) / values.length

const run = { examples: 1000, batch: 10, steps: 100 }

test('the same noise is drawn while another process computes, if one does', async t => {
  let drawn = 0
  const early = await gradientsOf([1, 2], run, draws => (drawn = draws)).gradients
  t.true(drawn > 0)
  t.true(relativeError(early, await gradientsOf([1, 2], run).gradients) < 1e-6)
})

test('the sum gets the noise of the plan, and the expected batch divides both, whatever the size of this one', async t => {
  const { plan, loss, gradients } = gradientsOf([1, 2, 4], run)
  t.is(await loss, 3)
  const values = await gradients
  const noise = (plan.noise * CLIP) / run.batch
  const signal = 7 / run.batch
  t.true(Math.abs(mean(values) - signal) < (4 * noise) / Math.sqrt(LENGTH))
  const deviation = Math.sqrt(mean(values.map(value => (value - signal) ** 2)))
  t.true(Math.abs(deviation / noise - 1) < 0.06, `${deviation} instead of ${noise}`)
})

test('an empty batch gives noise alone, and no loss', async t => {
  const { plan, loss, gradients } = gradientsOf([], run)
  t.is(await loss, 0)
  const values = await gradients
  t.true(Math.abs(mean(values)) < (4 * plan.noise * CLIP) / run.batch / Math.sqrt(LENGTH))
  t.true(values.every(value => value !== 0))
})
