import test from 'ava'
import { progressClock } from '../../../../src/core/time/progress-clock.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

for (const [what, moved, expected] of [
  ['never starts', () => 0, 30_000],
  ['trickles at 4 kb/s', (ms: number) => ms / 2, 40_000],
  ['runs at 24 kb/s for five minutes and stalls', (ms: number) => 3 * Math.min(ms, 300_000), 330_000],
  ['stalls after a large burst', (ms: number) => (ms > 20_000 ? 1e9 : 0), 60_000],
] as const) {
  test(`a deadline of 30 s ends a transfer that ${what} after ${expected / 1000} s`, async t => {
    const clock = virtualClock()
    const ended = progressClock(clock, () => moved(clock.now()))
      .sleep(30_000)
      .then(() => clock.now())
    await clock.advance(400_000)
    t.true(Math.abs((await ended) - expected) < 2, `${await ended}`)
  })
}
