import test from 'ava'
import { sgd } from '../../../../src/compute/optim/sgd.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'

const layout = layoutParameters([{ name: 'w', shape: [2], part: 'part-0' }])

test('without momentum, a step is the gradient times the learning rate, and there is no state', t => {
  const optimizer = sgd({ momentum: 0 })(layout)
  const parameters = Float32Array.of(1, 2)
  optimizer.update(parameters, Float32Array.of(2, -4), [], 0.25, 0)
  t.deepEqual(optimizer.state, {})
  t.deepEqual([...parameters], [0.5, 3])
})

test('with a constant gradient the velocity is a geometric sum', t => {
  const optimizer = sgd({ momentum: 0.5 })(layout)
  t.deepEqual(optimizer.state, { momentum: layout })
  const parameters = Float32Array.of(0)
  const velocity = Float32Array.of(0)
  for (let age = 0; age < 4; age++) optimizer.update(parameters, Float32Array.of(1), [velocity], 1, age)
  t.is(velocity[0], 1 + 0.5 + 0.25 + 0.125)
  t.is(parameters[0], -(1 + 1.5 + 1.75 + 1.875))
})

test('the velocity does not depend on the learning rate', t => {
  const optimizer = sgd({ momentum: 0.5 })(layout)
  const [parameters, velocity] = [Float32Array.of(0), Float32Array.of(0)]
  optimizer.update(parameters, Float32Array.of(1), [velocity], 100, 0)
  t.is(velocity[0], 1)
  optimizer.update(parameters, Float32Array.of(0), [velocity], 0, 1)
  t.is(parameters[0], -100)
})

test('momentum defaults to 0.9 and is validated', t => {
  const velocity = Float32Array.of(1)
  sgd()(layout).update(Float32Array.of(0), Float32Array.of(0), [velocity], 1, 0)
  t.is(velocity[0], Math.fround(0.9))
  t.throws(() => sgd({ momentum: 1 }), { message: 'Expected `momentum` to be a number >= 0 and < 1, got 1' })
})

test("Nesterov's momentum and weight decay give the values of torch.optim.SGD, with no decay of the bias", t => {
  const withBias = layoutParameters([
    { name: 'w', shape: [1, 2], part: 'part-0' },
    { name: 'b', shape: [1], part: 'part-0' },
  ])
  const places = [0, 1, withBias.tensors[1]!.offset]
  const vector = (values: readonly number[]): Float32Array =>
    Float32Array.from({ length: withBias.length }, (_, at) => values[places.indexOf(at)] ?? 0)
  for (const [momentum, nesterov, expected] of [
    [0.9, true, [0.101094, -1.229441, 2.1951]],
    [0.9, false, [0.394453, -1.450938, 2.439]],
    [0, false, [0.631828, -1.707438, 2.7]],
  ] as const) {
    const optimizer = sgd({ momentum, nesterov, weightDecay: 0.25 })(withBias)
    const [parameters, state] = [vector([1, -2, 3]), momentum > 0 ? [vector([])] : []]
    for (let age = 0; age < 3; age++) optimizer.update(parameters, vector([1 + age, -1, 2]), state, 0.1, age, 0.5)
    for (const [i, at] of places.entries()) t.true(Math.abs(parameters[at]! - expected[i]!) < 2e-6, `${parameters}`)
  }
})
