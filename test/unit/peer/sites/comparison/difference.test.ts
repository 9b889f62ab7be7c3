import test from 'ava'
import { OwnReadings, type Reading, vitalsSchema } from '../../../../../src/peer/member/vitals.ts'
import { findDifference } from '../../../../../src/peer/sites/comparison/difference.ts'

type Step = Partial<Record<Reading['measure'], number>>

function site(...steps: Step[]): Reading[] {
  const own = new OwnReadings()
  for (const { loss = 2, ...step } of steps)
    own.add(
      Object.entries(step).map(([measure, value]) => ({ measure, of: '', value, ceiling: value }) as Reading),
      loss,
    )
  return own.all
}

const besideTwo = (own: Reading[], other: Reading[]) => findDifference(own, [other, other], 10)?.measure

test('only a majority of all sites leaves one out, and of equal camps the higher speaks', t => {
  const verdicts = (...rates: number[]) =>
    rates.map(
      (rate, i) =>
        findDifference(
          site({ rate }),
          rates.toSpliced(i, 1).map(rate => site({ rate })),
          10,
        )?.isLeftOut,
    )
  t.deepEqual(verdicts(0.003, 0.003, 0.03), [undefined, undefined, true])
  t.deepEqual(verdicts(1, 5, 25), [undefined, undefined, undefined])
  t.deepEqual(verdicts(1, 1, 100, 100), [undefined, undefined, false, false])
})

test('a large gradient may be due to few classes, unless the loss is as much larger', t => {
  const usual = site({ gradient: 1, update: 1 })
  t.is(besideTwo(site({ gradient: 22, update: 22 }), usual), undefined)
  t.is(besideTwo(site({ gradient: 22, update: 22, loss: 44 }), usual), 'gradient')
  t.is(besideTwo(site({ gradient: 1, update: 22 }), usual), 'update')
  t.is(besideTwo(site({ gradient: 1, update: 1, loss: 64 }), usual), undefined)
})

test('new data beside sites that the model fits already is no mistake', t => {
  t.is(besideTwo(site({ gradient: 3, loss: 12 }), site({ gradient: 0.001, loss: 0.001 })), undefined)
})

test('neither a later spike nor a steep start that joiners missed is a mistake', t => {
  const [calm, steep] = [{ gradient: 1 }, { gradient: 1000 }]
  t.is(besideTwo(site(calm, calm, calm, calm, steep), site(calm)), undefined)
  t.is(besideTwo(site(steep, steep, steep, steep, calm), site(calm)), undefined)
})

test('a loss of zero or NaN leaves readings that others accept', t => {
  const readings = site({ rate: 1, gradient: 1, loss: 0 }, { gradient: 1, loss: Number.NaN })
  t.is(vitalsSchema.parse(JSON.parse(JSON.stringify({ steps: 2, readings }))).readings.length, 1)
})
