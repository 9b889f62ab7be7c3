import test from 'ava'
import { ALL_PEERS } from '../../../../src/core/events/telemetry.ts'
import { addExchange, emptyTotals } from '../../../../src/run/records/exchange-totals.ts'
import { exchangeEvent } from './events.ts'

test('receivers count the staleness of values published to all peers', t => {
  const published = exchangeEvent({ role: 'responder', partner: ALL_PEERS, staleness: 0 })
  const received = exchangeEvent({ staleness: 7 })
  const totals = [published, received, received].reduce(addExchange, emptyTotals)
  t.is(totals.staleness.total, 2)
  t.is(totals.staleness.counts[7], 2)
  t.deepEqual([totals.exchanges.ok, totals.answered.ok], [2, 1])
})
