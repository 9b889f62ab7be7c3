import test from 'ava'
import { LinkMeter, slowPaths } from '../../../../src/exchange/sparse/link-meter.ts'

/** The share of a link of 1,000 bytes a millisecond that the meter arrives at. */
function usedShare({ stepMs = 1000, roundTripMs = 50, first = 1000, isEmpty = (_step: number): boolean => false }) {
  const meter = new LinkMeter(roundTripMs)
  const arrivals: [number, number][] = []
  let [freeAt, sum] = [0, 0]
  for (let step = 0; step < 400; step++) {
    const now = step * stepMs
    while (arrivals[0] && arrivals[0][1] <= now) meter.confirmed(...arrivals.shift()!)
    const budget = meter.budget(stepMs) ?? first
    const bytes = isEmpty(step) ? 100 : budget
    meter.sent(step, bytes, now)
    freeAt = Math.max(freeAt, now) + bytes / 1000
    arrivals.push([step, freeAt + roundTripMs])
    if (step >= 300) sum += budget
  }
  return sum / (100 * stepMs * 1000)
}

for (const [when, link] of Object.entries({
  'from below': {},
  'from above': { first: 5e6 },
  'if steps are shorter than the round trip': { stepMs: 30, roundTripMs: 200 },
  'if most parts have nothing to send': { isEmpty: (step: number) => step % 10 < 7 },
})) {
  test(`the budget finds the link's rate ${when}`, t => {
    const share = usedShare(link)
    t.true(share > 0.8 && share < 1.05, `${share}`)
  })
}

test('on a fast link, updates grow also if a step has several', t => {
  const meter = new LinkMeter(1)
  meter.sent(0, 1000, 0)
  meter.confirmed(0, 2)
  t.is(meter.budget(1000, 5), 2000)
})

test('a slow far end is told from the queue on a site’s own link', t => {
  const named = (...delays: number[]) =>
    slowPaths(
      delays.map(ms => ({ ms })),
      0,
    )[0]?.ms
  // Measured at one of three sites: first with equal links, then beside one of a quarter of the rate.
  t.deepEqual([named(610, 274), named(138, 525), named(832, 202)], [undefined, undefined, undefined])
  t.deepEqual([named(106, 617), named(2069, 70)], [617, 2069])
})

test('a backlog does not make a path seem slow', t => {
  const delayAfter = (backlog: number) => {
    const meter = new LinkMeter(0)
    for (let number = 0; number < backlog; number++) meter.sent(number, 1000, 0)
    for (let number = 0; number < backlog; number++) meter.confirmed(number, 100 * (number + 1))
    return Math.round(meter.ownDelayMs)
  }
  t.deepEqual([1, 50].map(delayAfter), [100, 100])
})
