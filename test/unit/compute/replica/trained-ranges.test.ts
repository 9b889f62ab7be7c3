import test from 'ava'
import { createOptimizer } from '../../../../src/compute/optim/registry.ts'
import { TrainedRanges } from '../../../../src/compute/replica/trained-ranges.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { createArena } from '../../../../src/core/vectors/arena.ts'

test('what is trained from a later step on takes the steps that it would have taken at the first', async t => {
  const layout = layoutParameters(['trunk', 'expert-0', 'expert-1'].map(part => ({ name: part, shape: [2], part })))
  const arena = createArena()
  const vectors = { parameters: arena.floats(6), gradients: arena.floats(6) }
  const optimizer = createOptimizer({ kind: 'adamw', learningRate: 1, beta2: 0.999, weightDecay: 0 })
  const ranges = new TrainedRanges({ layout, optimizer, arena, orthogonalize: async () => {} }, ['trunk', 'expert-0'])
  const train = async (from: number, steps: number) => {
    vectors.parameters.fill(0)
    for (let age = from; age < from + steps; age++) {
      vectors.gradients.fill(1)
      await ranges.update(vectors, { learningRate: 0.1, age, scale: 1 })
    }
    return [...vectors.parameters]
  }
  const [, , first] = await train(0, 5)
  await train(5, 500)
  ranges.train(['trunk', 'expert-1'])
  const [, , , , late] = await train(505, 5)
  t.is(late, first)
})
