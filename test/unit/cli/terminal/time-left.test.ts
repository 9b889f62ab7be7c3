import test from 'ava'
import { timeLeft } from '../../../../src/tasks/show-progress.ts'

test('a slow first example does not count in the time that is left', t => {
  let now = 0
  const estimate = timeLeft({ now: () => now })
  const estimates = [1, 2, 3, 4].map(done => {
    now += done === 1 ? 60_000 : 1000
    return estimate(done / 8)
  })
  t.deepEqual(estimates, [undefined, undefined, 5000, 4000])
})
