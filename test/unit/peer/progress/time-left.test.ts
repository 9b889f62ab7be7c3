import test from 'ava'
import { ProgressLog } from '../../../../src/peer/progress/progress-log.ts'

test('the time left includes the ending, ignores one wait, and expects those that recur', t => {
  let [now, left] = [0, 0]
  const plan = { done: 0, pace: {} }
  const record = (event: { millisecondsLeft: number }) => {
    left = event.millisecondsLeft / 1000
  }
  const log = new ProgressLog({
    endingMs: () => 30_000,
    clock: { now: () => now },
    telemetry: { record },
    plan,
    accounts: {},
  } as never)
  const pass = (times: number, done: number): number => {
    for (let i = 0; i < times; i++) {
      now += 2000
      plan.done += done
      log.note()
    }
    return left
  }
  t.is(pass(5, 0.01), 220)
  t.is(pass(30, 0), 220)
  t.is(pass(1, 0.01), 218)
  pass(30, 0)
  t.true(pass(1, 0.01) > 1000)
})
