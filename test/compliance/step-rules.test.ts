// The rules of a step that exist in TypeScript and in Python. python/tests/test_step_rules.py runs the same cases.

import test, { type ExecutionContext } from 'ava'
import { updateRanges } from '../../src/compute/optim/adamw.ts'
import { clipping } from '../../src/compute/optim/clip.ts'
import { FIRST_POOLED_STEP, poolingAt } from '../../src/compute/optim/pooling.ts'
import type { OptimizerConfig } from '../../src/compute/optim/registry.ts'
import { LOSS_SCALE, LossScale } from '../../src/compute/replica/loss-scale.ts'
import type { Replica } from '../../src/compute/replica/replica.ts'
import { MOMENT_FLOOR, ReplicaMoments } from '../../src/compute/replica/replica-moments.ts'
import { type Moments, sharedFloats } from '../../src/core/vectors/parameters.ts'
import cases from './step-rules.json' with { type: 'json' }

function near(t: ExecutionContext, values: Iterable<number>, expected: readonly number[]): void {
  const rounded = Array.from(values, (value, i) =>
    Math.abs(value - expected[i]!) <= 1e-5 * Math.abs(expected[i]!) ? expected[i] : value,
  )
  t.deepEqual(rounded, [...expected])
}

test('the cases have the constants that Python is sent', t => {
  t.deepEqual(cases.rules, { firstPooledStep: FIRST_POOLED_STEP, momentFloor: MOMENT_FLOOR, lossScale: LOSS_SCALE })
})

for (const { title, sites, steps, betas, second } of cases.pooling)
  test(`pooling: ${title}`, t => {
    const { length } = second
    const adam = { beta1: betas[0]!, beta2: betas[1]!, epsilon: 1e-8, weightDecay: 0 }
    const state = { parameters: sharedFloats(length), moment1: sharedFloats(length), moment2: sharedFloats(length) }
    for (let step = steps[0]!, age = 0; step <= steps[1]!; step++, age++) {
      const gradients = Float32Array.from(cases.gradients[step % cases.gradients.length]!)
      const update = { learningRate: 0, age, gradientScale: 1, pooling: poolingAt(step, sites) }
      updateRanges(adam, [{ start: 0, end: length, decays: false }], { ...state, gradients }, update)
    }
    near(t, state.moment2, second)
  })

for (const { title, gradient, limit, norms, clipped } of cases.clipping)
  test(`clipping: ${title}`, t => {
    const values = Float32Array.from(gradient)
    const { scale } = clipping(values, limit, norms)
    const scaled = values.map(value => scale * value)
    near(t, scaled, clipped)
  })

const momentsOf = ([first = 0, second = 0]: readonly number[]): Moments => ({
  first: sharedFloats(1).fill(first),
  second: sharedFloats(1).fill(second),
})

/** A replica of one parameter, with only the state of Adam. */
function adamOfOneValue(): ReplicaMoments {
  const layout = { tensors: [{ name: 'weight', offset: 0, length: 1 }] }
  const state: Record<string, Float32Array> = { moment1: sharedFloats(1), moment2: sharedFloats(1) }
  const visitState: Replica['visitState'] = async ({ name }, visit) => visit(state[name]!)
  const replica = { layout, optimizerState: { moment1: layout, moment2: layout }, visitState }
  return new ReplicaMoments(
    replica as unknown as Replica,
    { kind: 'adamw', beta1: 0.9, beta2: 0.95 } as OptimizerConfig,
  )
}

for (const { title, age, before, delta, after } of cases.floors)
  test(`floors: ${title}`, async t => {
    const [moments, found] = [adamOfOneValue(), momentsOf([])]
    await moments.mix(0, momentsOf(before), { first: 1, second: 1 }, age)
    await moments.add(0, momentsOf(delta), age)
    await moments.read(0, found, age)
    near(t, [...found.first, ...found.second], after)
  })

for (const { title, steps } of cases.lossScaling)
  test(`loss scaling: ${title}`, async t => {
    const scaling = new LossScale()
    for (const { count, overflowsAbove, lastTried } of steps) {
      const tried: number[] = []
      for (let step = 0; step < count; step++) {
        tried.length = 0
        await scaling.step(async scale => {
          tried.push(scale)
          return { loss: 1, gradientNorm: scale > overflowsAbove ? Infinity : 1 }
        })
      }
      t.deepEqual(tried, lastTried)
    }
  })
