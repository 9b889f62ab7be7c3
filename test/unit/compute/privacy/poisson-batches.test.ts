import test from 'ava'
import { poissonBatches } from '../../../../src/compute/privacy/poisson-batches.ts'
import { SecretRandom } from '../../../../src/core/math/secret-random.ts'

const COUNT = 500
const examples = { count: COUNT, batch: (indices: readonly number[]) => ({ inputs: Int32Array.from(indices) }) }
const close = () => {}

test('each example is drawn with the same probability, independently: the sizes vary as a binomial distribution', t => {
  const [rate, steps] = [0.05, 4000]
  const batches = poissonBatches({ examples, close }, rate, new SecretRandom())
  const times = new Float64Array(COUNT)
  const sizes: number[] = []
  for (let step = 0; step < steps; step++) {
    const { inputs } = batches.next()
    t.is(new Set(inputs).size, inputs!.length)
    sizes.push(inputs!.length)
    for (const index of inputs!) times[index]!++
  }
  // 200 times each, with a deviation of 14; six of them are never exceeded.
  for (const [index, count] of times.entries()) t.true(Math.abs(count - rate * steps) < 85, `${index}: ${count}`)
  const mean = sizes.reduce((sum, size) => sum + size, 0) / steps
  const variance = sizes.reduce((sum, size) => sum + (size - mean) ** 2, 0) / steps
  t.true(Math.abs(variance / (COUNT * rate * (1 - rate)) - 1) < 0.2, `${variance}`)
})

test('with rate 1 every example is in every batch', t => {
  const batches = poissonBatches({ examples, close }, 1, new SecretRandom())
  t.is(batches.next().inputs!.length, COUNT)
})
