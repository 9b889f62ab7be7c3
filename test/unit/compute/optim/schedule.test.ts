import test from 'ava'
import { createSchedule } from '../../../../src/compute/optim/schedule.ts'

const near = (actual: number, expected: number) => Math.abs(actual - expected) < 1e-12

test('the constant schedule starts at the peak', t => {
  const schedule = createSchedule({ kind: 'constant', warmup: 0 })(10)
  t.deepEqual([0, 1, 1000].map(schedule), [1, 1, 1])
})

test('the warm-up is linear, starts above zero and ends at the peak', t => {
  for (const config of [{ kind: 'constant', warmup: 3 } as const, { kind: 'cosine', warmup: 3, final: 0 } as const]) {
    t.deepEqual([0, 1, 2, 3].map(createSchedule(config)(100)), [0.25, 0.5, 0.75, 1])
  }
})

test('cosine falls from the peak to `final` at the last step, and stays there', t => {
  const schedule = createSchedule({ kind: 'cosine', warmup: 10, final: 0.1 })(111)
  t.is(schedule(10), 1)
  t.true(near(schedule(60), 0.55))
  t.true(near(schedule(110), 0.1))
  t.true(near(schedule(5000), 0.1))
  for (let step = 11; step <= 110; step++) t.true(schedule(step) < schedule(step - 1))
})

test('linear falls by equal steps to `final`, and stays there', t => {
  const schedule = createSchedule({ kind: 'linear', warmup: 10, final: 0.5 })(15)
  t.deepEqual([10, 11, 12, 13, 14, 99].map(schedule), [1, 0.875, 0.75, 0.625, 0.5, 0.5])
})

test('a run shorter than its warm-up never reaches the peak', t => {
  const schedule = createSchedule({ kind: 'cosine', warmup: 50, final: 0.1 })(20)
  t.true(near(schedule(19), 20 / 51))
  t.is(schedule(50), 1)
})

test('options are validated', t => {
  t.throws(() => createSchedule({ kind: 'constant', warmup: -1 }), {
    message: 'Expected `warmup` to be an integer >= 0 and <= 1000000000, got -1',
  })
  t.throws(() => createSchedule({ kind: 'cosine', warmup: 0, final: 2 }), {
    message: 'Expected `final` to be a number >= 0 and <= 1, got 2',
  })
})

test('a step schedule drops at its fractions of the run, after any warm-up', t => {
  const schedule = createSchedule({ kind: 'step', warmup: 1, at: [0.75, 0.5], factor: 0.5 })(100)
  t.deepEqual([0, 1, 49, 50, 74, 75, 500].map(schedule), [0.5, 1, 1, 0.5, 0.5, 0.25, 0.25])
})
