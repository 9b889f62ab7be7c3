import test from 'ava'
import { LossScale } from '../../../../src/compute/replica/loss-scale.ts'

const fine = { loss: 1, gradientNorm: 2 }
const overflow = { loss: 1, gradientNorm: Number.POSITIVE_INFINITY }

test('a step that was repeated returns the report of its last attempt', async t => {
  t.is(await new LossScale().step(async factor => (factor > 2 ** 14 ? overflow : fine)), fine)
})

test('a loss that is not finite at scale 1 is reported', async t => {
  const tried: number[] = []
  await new LossScale().step(async factor => {
    tried.push(factor)
    return overflow
  })
  t.is(tried.at(-1), 1)
  t.is(tried.length, 17)
})
