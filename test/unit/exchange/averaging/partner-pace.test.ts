import test from 'ava'
import { ExchangeBudget } from '../../../../src/exchange/averaging/exchange-budget.ts'
import { PartnerPace } from '../../../../src/exchange/averaging/in-pairs.ts'

test('a partner that can afford less than this peer is never asked too often', t => {
  let now = 0
  const clock = { now: () => now, date: () => now, sleep: async () => {}, turn: async () => {} }
  const partner = new ExchangeBudget({ clock, processorTime: () => ({ thread: now, process: now }) }, { shards: 1 })
  const pace = new PartnerPace(clock)
  const outcomes: ('ok' | 'busy')[] = []
  for (; now < 1_000_000; now += 100) {
    if (!pace.isDue('a')) continue
    const outcome = partner.isOverdrawn ? 'busy' : 'ok'
    outcomes.push(outcome)
    pace.after('a', outcome, partner.rest)
    if (outcome === 'ok') partner.charge({ bytesSent: 1, bytesReceived: 1, processorMs: 150 })
  }
  t.false(outcomes.includes('busy'))
  t.true(outcomes.length > 0.95 * (0.03 * (now / 150)), `${outcomes.length} exchanges`)
})

test('a partner that refuses is asked half as often each time', t => {
  const pace = new PartnerPace({ now: () => 0 })
  t.is(pace.after('a', 'ok', 0), 0)
  t.true(pace.isDue('a'))
  t.deepEqual([pace.after('a', 'busy', 0), pace.after('a', 'busy', 0), pace.after('a', 'ok', 0)], [1000, 2000, 0])
  t.is(pace.after('a', 'timed-out', 0), 0)
})

test('a partner that cannot be reached is left alone for a second, and no longer the next time', t => {
  let now = 0
  const pace = new PartnerPace({ now: () => now })
  t.deepEqual([pace.after('a', 'unreachable', 0), pace.after('a', 'unreachable', 0)], [1000, 1000])
  t.false(pace.isDue('a'))
  now = 1000
  t.true(pace.isDue('a'))
  t.is(pace.after('a', 'busy', 0), 1000)
})
