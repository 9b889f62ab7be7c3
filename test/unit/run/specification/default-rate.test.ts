import test from 'ava'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

const rateOf = (run: object) => parseSpecification(JSON.stringify(run)).optimizer.learningRate

test('the rate follows width, batch and length, within what was measured', t => {
  const model = { width: 100 }
  t.is(rateOf({ model, steps: 512 }), 0.02)
  t.is(rateOf({ model: { width: 200 }, steps: 512 }), 0.01)
  t.is(rateOf({ model, steps: 4096 }), 0.01)
  t.is(rateOf({ model, steps: 512, batch: 1 }), 0.01)
  t.is(rateOf({ model, steps: 512, optimizer: { kind: 'adamw' } }), 0.01)
  t.is(rateOf({ model, steps: 1 }), 0.03)
  t.is(rateOf({ model, steps: 1e9 }), 0.0067)
})

test('peers share a budget of tokens', t => {
  const data = { partitions: 8 }
  t.is(rateOf({ data, tokens: 8 * 512 * 1000 }), rateOf({ data, steps: 1000 }))
})

test('a short run of an mlp, cnn or custom model gets a higher rate, within what was measured', t => {
  const data = { kind: 'images', images: 'a' }
  for (const model of [{ kind: 'mlp' }, { kind: 'cnn' }, { module: 'm.ts' }])
    t.deepEqual(
      [10, 100, 500, 2000, 1e6].map(steps => rateOf({ model, data, steps })),
      [0.02, 0.018, 0.008, 0.004, 0.004],
    )
  const model = { kind: 'mlp' }
  t.is(rateOf({ model, data, steps: 100, optimizer: { kind: 'sgd' } }), 0.1)
  t.like(parseSpecification(JSON.stringify({ model, data, tokens: 4 * 8 * 500 })), {
    optimizer: { learningRate: 0.008 },
    schedule: { warmup: 10 },
  })
})
