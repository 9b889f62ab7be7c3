import test from 'ava'
import { random } from '../../../../../src/core/math/random.ts'
import { Overfitting } from '../../../../../src/peer/recovery/rollback/overfitting.ts'

const falling = (i: number): number => 3 * 0.9 ** i

/** Whether it holds after each validation. */
function judged(losses: readonly number[], training = falling, start = 5.64): boolean[] {
  const overfitting = new Overfitting()
  return losses.map((loss, i) => {
    overfitting.onStep(training(i))
    overfitting.onValidation(loss, start)
    return overfitting.holds
  })
}

const RISING = [3.37, 3.41, 3.46, 3.58, 3.86, 3.99, 4.33, 4.4, 4.47, 4.54]

test('it holds from the third clearly higher validation, until the loss is back', t => {
  const holds = judged([...RISING, 3.4])
  t.deepEqual([holds.indexOf(true), holds.lastIndexOf(true)], [6, 9])
})

test('a validation loss that rises with the training loss is no overfitting', t => {
  t.false(judged(RISING, i => 1 + i / 10).includes(true))
})

test('nor is one that never fell, or one that doubles near zero', t => {
  t.false(judged(RISING, falling, 3.3).includes(true))
  t.false(judged([0.02, 0.02, 0.02, 0.03, 0.04, 0.05, 0.06, 0.07]).includes(true))
})

test('nor are one lucky validation and two bad ones', t => {
  t.false(judged([2, 2, 2, 1, 2, 2, 2, 2, 3, 3, 2]).includes(true))
})

for (const [validations, noise] of [
  [10, 0.1],
  [30, 0.1],
  [30, 0.3],
  [300, 0.1],
] as const) {
  test(`under 1% of runs of ${validations} validations take noise of ${noise} for overfitting`, t => {
    const stream = random('noise')
    const curve = (): number[] => Array.from({ length: validations }, (_, i) => 1 + 0.5 ** i + noise * stream.normal())
    const alarms = Array.from({ length: 500 }, () => judged(curve(), falling, 3).includes(true)).filter(Boolean)
    t.true(alarms.length < 5, `${alarms.length} of 500`)
    t.log(alarms.length)
  })
}
