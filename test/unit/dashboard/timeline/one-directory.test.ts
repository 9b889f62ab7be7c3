import test from 'ava'
import type { ExchangeEvent, Recorded } from '../../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import { CurveBuckets } from '../../../../src/dashboard/timeline/curve-buckets.ts'
import { swarmState, viewContext } from '../../../../src/dashboard/view/swarm-state.ts'
import { decodeStatus, encodeStatus } from '../../../../src/network/membership/status.ts'
import { claim } from '../../../support/liar.ts'

const time = 1_700_000_000_000
const report = {
  partner: 'remote',
  shard: 's',
  outcome: 'ok',
  ms: 5,
  staleness: 1,
  distance: 0.2,
  bytesSent: 10,
  bytesReceived: 30,
} as const

const exchange = (after: number, changes: Partial<ExchangeEvent>): Recorded => ({
  ...report,
  ...{ type: 'exchange', role: 'responder', id: `${after}`, weight: 1, by: 'own', time: time + after },
  ...changes,
})

const events: Recorded[] = [
  exchange(0, { role: 'initiator', path: 'relayed' }),
  { ...claim({ loss: 2.5, shards: [] }), type: 'status', peer: 'remote', by: 'own', time: time + 1 },
  exchange(2, { path: 'direct' }),
  exchange(3, { outcome: 'broken' }),
]

const newSource = () => new LiveSource({ clock: systemClock }, { kind: 'local', name: 'test' })
const stateOf = (source: LiveSource) => swarmState(source.timeline.head, time + 10, viewContext(source))

test("one peer's records give the other's exchanges, bytes and distance, and the latest path", t => {
  const source = newSource()
  for (const event of events) source.write(event)
  const { peers, totals, edges } = stateOf(source)
  t.like(peers[1], {
    id: 'remote',
    shards: ['s'],
    exchanges: { ok: 1, tried: 2 },
    bytesSent: 90,
    consensusDistance: 0.2,
  })
  t.like(totals.exchanges, { ok: 2, tried: 3 })
  t.is(edges[0]?.path, 'direct')
})

test("one peer's records give a consensus curve and the other's loss", t => {
  const buckets = new CurveBuckets()
  for (const event of events) buckets.add(event)
  const { swarm, peers } = buckets.curves()
  t.like(swarm, { consensusDistance: [0.1], peers: [2] })
  t.deepEqual(peers, [{ id: 'remote', loss: [2.5] }])
})

test('an observer learns the path from a status', t => {
  const source = newSource()
  const status = claim({ exchanges: [{ ...report, id: 'x', path: 'relayed', ago: 0 }] })
  t.deepEqual(decodeStatus(encodeStatus(status)), status)
  source.receive('remote', claim())
  source.receive('own', status)
  t.is(stateOf(source).edges[0]?.path, 'relayed')
  t.is(source.timeline.recent.exchanges.all()[0]?.id, 'x')
})

test('the final mean does not count as a shard', t => {
  const source = newSource()
  for (const event of [...events, exchange(4, { shard: 'all' })]) source.write(event)
  t.like(stateOf(source).peers[1], { id: 'remote', exchanges: { ok: 2 } })
  t.deepEqual(stateOf(source).peers[1]?.shards, ['s'])
})
