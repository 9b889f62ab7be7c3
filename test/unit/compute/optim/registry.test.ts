import test from 'ava'
import { createOptimizer, sharesState } from '../../../../src/compute/optim/registry.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'

const layout = layoutParameters([
  { name: 'embedding', shape: [5, 2], part: 'part-0' },
  { name: 'weight', shape: [2, 2], part: 'part-1', matrices: 1 },
])
const graph = { orthogonalize: async () => {} }

test('each kind of optimizer receives its options and has its state', t => {
  const lengths = (config: Parameters<typeof createOptimizer>[0]) =>
    Object.entries(createOptimizer(config)(layout, graph).state).map(([name, { length }]) => [name, length])
  t.deepEqual(lengths({ kind: 'adamw', learningRate: 1 }), [
    ['moment1', 14],
    ['moment2', 14],
  ])
  t.deepEqual(lengths({ kind: 'muon', learningRate: 1 }), [
    ['moment1', 14],
    ['moment2', 10],
  ])
  t.deepEqual(lengths({ kind: 'sgd', learningRate: 1 }), [['momentum', 14]])
  t.deepEqual(lengths({ kind: 'sgd', learningRate: 1, momentum: 0 }), [])
  t.throws(() => createOptimizer({ kind: 'adamw', learningRate: 1, beta1: 2 }), { message: /beta1/ })
})

test('an optimizer continues with the state of one of its kind', t => {
  const parse = (config: object) => createOptimizer.settings.parse(config)
  const [adamw, muon] = [parse({ kind: 'adamw' }), parse({ kind: 'muon' })]
  t.true(sharesState(muon, parse({ learningRate: 1 })))
  t.false(sharesState(adamw, muon))
  t.false(sharesState(parse({ kind: 'sgd' }), parse({ kind: 'sgd', momentum: 0 })))
})
