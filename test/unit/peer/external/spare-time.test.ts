import test from 'ava'
import { spareTime } from '../../../../src/peer/external/spare-time.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

for (const [idle, counted] of [
  [0, 0.5],
  [3, 3],
  [100, 8],
] as const) {
  test(`${idle} idle cores count as ${counted}`, async t => {
    const clock = virtualClock()
    const time = spareTime(clock, () => idle * clock.now())
    await clock.advance(1000)
    const before = time().process
    await clock.advance(400)
    t.is(time().process - before, 400 * counted)
  })
}
