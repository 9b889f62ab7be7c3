import test from 'ava'
import { random } from '../../../../../src/core/math/random.ts'
import { confirmsSpike, LossSpike } from '../../../../../src/peer/recovery/rollback/loss-spike.ts'

/** The steps at which a spike begins and ends. */
function turns(lossAt: (step: number) => number, steps = 600) {
  const spike = new LossSpike()
  return [...Array(steps).keys()].filter(step => {
    const held = spike.holds
    spike.add(lossAt(step))
    return spike.holds !== held
  })
}

const falling = (step: number) => 0.2 + 2 * Math.exp(-step / 20)

test('each spike is found within five steps, and ends with the recovery', t => {
  const found = turns(step => falling(step) + (step % 200 >= 100 && step % 200 < 150 ? 2 : 0), 400)
  t.deepEqual(found, [104, 154, 304, 354])
})

test('a model that stays ruined keeps its alert', t => {
  t.deepEqual(
    turns(step => (step < 100 ? falling(step) : 2.3), 5000),
    [104],
  )
})

test('a loss that climbs for a hundred steps is a spike too', t => {
  t.is(turns(step => falling(step) + Math.min(2, Math.max(0, step - 300) / 50)).length, 1)
})

test('noisy batches, a few terrible ones and a tripled tiny loss are no spike', t => {
  const stream = random('batches')
  t.deepEqual(
    turns(step => -Math.log(1 - stream.next()) * falling(step), 100_000),
    [],
  )
  t.deepEqual(
    turns(step => (step >= 300 && step < 304 ? 50 : falling(step))),
    [],
  )
  t.deepEqual(
    turns(step => (step < 300 ? falling(step) : 0.6)),
    [],
  )
})

test("a loop's spike needs a later validation that has lost half of a real fall", t => {
  const confirms = (since: number, ...losses: number[]) => confirmsSpike([...losses.entries()], since)
  t.true(confirms(1, 2.3, 0.3, 1.5))
  t.true(confirms(1, -1, -3, -1.5))
  t.false(confirms(2, 2.3, 0.3, 1.5), 'measured before the spike')
  t.false(confirms(1, 2.3, 0.3, 1.1), 'a slight rise')
  t.false(confirms(2, 2.3, 2.2, 8, 3), 'a curriculum')
  t.false(confirms(0), 'no validation')
})

test('a loss that quadruples in the first steps is a spike until it is back at its start', t => {
  t.deepEqual(
    turns(step => [6.5, 15, 26.9][step] ?? (step < 100 ? 9 : 5)),
    [2, 104],
  )
  t.deepEqual(
    turns(step => (step === 5 ? 50 : falling(step))),
    [],
    'one bad batch',
  )
  t.deepEqual(
    turns(step => (step === 0 ? 0.05 : 0.5)),
    [],
    'a loss near zero',
  )
})

test('a spike that passes within twelve steps has not lasted', t => {
  const lasts = (steps: number): boolean => {
    const spike = new LossSpike()
    return [...Array(200).keys()].some(step => {
      spike.add(falling(step) + (step >= 100 && step < 100 + steps ? 2 : 0))
      return spike.hasLasted
    })
  }
  t.deepEqual([lasts(12), lasts(30)], [false, true])
})

test("a loss that rises when another site's data returns is no spike", t => {
  const spike = new LossSpike()
  for (let step = 0; step < 300; step++) {
    if (step === 100) spike.forgetUsual()
    spike.add(step < 100 ? falling(step) : falling(step - 100))
    t.false(spike.holds)
  }
})
