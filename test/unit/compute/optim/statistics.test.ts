import test from 'ava'
import { decayRanges } from '../../../../src/compute/optim/decay.ts'
import { Statistics } from '../../../../src/compute/optim/statistics.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'

const layout = layoutParameters([
  { name: 'weight', shape: [2, 1], part: 'part-0' },
  { name: 'mean', shape: [2, 1], part: 'part-1', statistic: true },
  { name: 'bias', shape: [1], part: 'part-2' },
])

test('gradients of statistics are removed from the vector and subtracted unscaled', t => {
  const statistics = new Statistics(layout)
  const gradients = Float32Array.of(1, 2, 3, 4, 5)
  statistics.take(gradients)
  t.deepEqual([...gradients], [1, 2, 0, 0, 5])
  const parameters = Float32Array.of(10, 10, 10, 10, 10)
  statistics.apply(parameters)
  t.deepEqual([...parameters], [10, 10, 7, 6, 10])
})

test('weight decay excludes statistics of any shape', t => {
  t.deepEqual(decayRanges(layout), [
    { start: 0, end: 2, decays: true },
    { start: 2, end: 5, decays: false },
  ])
})
