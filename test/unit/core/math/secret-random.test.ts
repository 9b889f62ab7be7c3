import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { SecretRandom } from '../../../../src/core/math/secret-random.ts'

const COUNT = 200_000

function seeded(name: string): SecretRandom {
  const stream = random(name)
  return new SecretRandom(words => {
    for (const i of words.keys()) words[i] = stream.integer(2 ** 32)
  })
}

/** Share of a normal distribution within x deviations. */
const within = {
  0.25: 0.197413,
  0.5: 0.382925,
  1: 0.682689,
  1.5: 0.866386,
  2: 0.9545,
  3: 0.9973,
  3.5: 0.999535,
  4: 0.999937,
}

test('the noise has a normal distribution, tails included', t => {
  const values = new Float32Array(COUNT)
  seeded('normal').addNormal(values, 3)
  for (const [limit, share] of Object.entries(within)) {
    const count = values.filter(value => Math.abs(value) < 3 * Number(limit)).length
    const deviation = Math.sqrt(COUNT * share * (1 - share))
    t.true(Math.abs(count - COUNT * share) < 4 * deviation, `${count / COUNT} within ${limit}, not ${share}`)
  }
  const mean = values.reduce((sum, value) => sum + value, 0) / COUNT
  t.true(Math.abs(mean) < (4 * 3) / Math.sqrt(COUNT), `${mean}`)
})

test('noise is added to what is there, and differs each time', t => {
  const [one, other] = [new Float32Array(5).fill(100), new Float32Array(5).fill(100)]
  new SecretRandom().addNormal(one, 0.001)
  new SecretRandom().addNormal(other, 0.001)
  t.true([...one, ...other].every(value => Math.abs(value - 100) < 0.02))
  t.notDeepEqual(one, other)
})
