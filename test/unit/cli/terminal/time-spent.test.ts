import test from 'ava'
import { TimeSpent } from '../../../../src/cli/results/summary-texts.ts'
import type { Recorded } from '../../../../src/core/events/telemetry.ts'

test("the summary's shares count the start and the ending", t => {
  const time = new TimeSpent()
  const step = { type: 'step', stepMs: 1000, waited: { sitesMs: 1000, networkMs: 0 } }
  for (const event of [{ time: 0 }, { ...step, time: 4000 }, { ...step, time: 6000 }, { time: 10_000 }])
    time.write(event as Recorded)
  t.regex(time.text!, /: 20% of the time in training steps, 10% waiting for sites, 30% starting, 40% ending$/)
})

test('a merged step of a long event log counts as often as the steps in it', t => {
  const time = new TimeSpent()
  for (const event of [{ time: 0 }, { type: 'step', stepMs: 1000, merged: 5, time: 10_000 }])
    time.write(event as Recorded)
  t.regex(time.text!, /: 50% of the time in training steps/)
})
