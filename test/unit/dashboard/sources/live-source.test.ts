import { queryObjects } from 'node:v8'
import test from 'ava'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import type { Observation } from '../../../../src/dashboard/timeline/observation.ts'
import { PeerNames } from '../../../../src/dashboard/timeline/peer-names.ts'
import { emptySwarm, observe } from '../../../../src/dashboard/timeline/swarm-record.ts'
import { RunView } from '../../../../src/dashboard/view/run-view.ts'
import { swarmState, viewContext } from '../../../../src/dashboard/view/swarm-state.ts'
import type { Status } from '../../../../src/network/membership/status.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'
import { exchangeEvent, stepEvent } from '../../run/records/events.ts'

function status(sequence: number, more: Partial<Status> = {}): Status {
  return {
    ...{ version: 3, sequence, startedAt: 1, state: 'training', shards: ['shard-0'], step: 10 * sequence },
    ...{ tokens: 640 * sequence, loss: 2, staleness: 1, tokensPerSecond: 64, backend: 'cpu', addresses: [], ...more },
  }
}

const told = {
  partner: 'peer-b',
  shard: 'shard-0',
  ms: 8,
  staleness: 3,
  distance: 0.5,
  bytesSent: 10,
  bytesReceived: 20,
}

test('a swarm known from heartbeats alone has peers, edges and pulses', async t => {
  const clock = virtualClock()
  const source = new LiveSource({ clock }, { kind: 'status', name: '/memory/a' })
  const view = new RunView({ clock, source }, { version: 'test' })
  t.is(source.sources()[0]?.state, 'connecting')
  t.deepEqual(view.state().peers, [])
  source.receive('peer-a', status(1))
  source.receive('peer-b', status(1))
  await clock.advance(1000)
  const exchanges = [
    { ...told, id: '1', outcome: 'ok', ago: 100 },
    { ...told, id: '2', outcome: 'busy', ago: 50 },
    { ...told, id: '3', outcome: 'of a later version', ago: 50 },
  ]
  source.receive('peer-a', status(2, { exchanges }))
  source.receive('peer-b', status(2))
  const { peers, edges, totals } = view.state()
  t.like(peers[0], { id: 'peer-a', known: 'status', presence: 'live', step: 20, loss: 2, backend: 'cpu', staleness: 3 })
  t.like(edges[0], { a: 'peer-a', b: 'peer-b', ok: 1, failed: 1, initiatedByA: 2, bytes: 60, roundTripMs: 8 })
  t.like(totals, { live: 2, tokens: 2560, exchanges: { tried: 2, ok: 1, failed: { busy: 1 } } })
  t.like(totals.staleness, { p50: 3, p95: 3, max: 3 })
  // Each of the two exchanges: 10 bytes there and 20 back. 1280 of the tokens are from before anybody listened.
  t.deepEqual([peers[0]?.bytesSent, peers[1]?.bytesSent, totals.bytesSent], [20, 40, 60])
  t.is(totals.bytesPerToken, 60 / 1280)
  t.deepEqual(
    source.timeline.recent.exchanges.all().map(({ id }) => id),
    ['1', '2'],
  )
  await clock.advance(6000)
  t.is(view.state().totals.lost, 2)
  source.receive('peer-a', status(3, { state: 'leaving' }))
  t.like(view.state().totals, { left: 1, lost: 1 })
})

test("a peer's own records say more than its heartbeats, and the same exchange counts once", t => {
  const clock = virtualClock()
  const source = new LiveSource({ clock }, { kind: 'local', name: 'this peer' })
  const view = new RunView({ clock, source }, { version: 'test' })
  const time = clock.date()
  source.write(stepEvent({ by: 'peer-a', time, step: 7, tokens: 70 }))
  source.write(exchangeEvent({ by: 'peer-a', role: 'responder', partner: 'peer-b', id: '1', time }))
  source.receive('peer-b', status(1, { exchanges: [{ ...told, partner: 'peer-a', id: '1', outcome: 'ok', ago: 5 }] }))
  const { totals, edges, peers } = view.state()
  t.is(edges.length, 1)
  t.is(totals.exchanges.ok, 1)
  t.deepEqual(peers.map(({ known }) => known).sort(), ['events', 'status'])
})

test('exchanges count after their pair was forgotten for lack of room', t => {
  const swarm = emptySwarm()
  const add = (event: Observation) => observe(swarm, event, undefined, { peers: 8, edges: 1 })
  const hear = (by: string, exchanges: Status['exchanges']) =>
    add({ type: 'heartbeat', by, time: 1000, status: status(1, { exchanges }) })
  for (const peer of ['peer-b', 'peer-c']) hear(peer, [])
  hear(
    'peer-a',
    ['peer-b', 'peer-c'].map((partner, i) => ({ ...told, partner, id: `${i}`, outcome: 'ok', ago: 1 })),
  )
  add(exchangeEvent({ by: 'peer-b', role: 'responder', partner: 'unheard' }))
  const { totals, edges } = swarmState(swarm, 1000, viewContext({ specification: undefined, nameOf: peer => peer }))
  t.is(edges.length, 1)
  t.is(totals.exchanges.ok, 3)
})

test('a peer that renames itself again and again leaves no former names behind', t => {
  const names = new PeerNames()
  const sets = () => queryObjects(Set, { format: 'count' })
  const before = sets()
  for (let i = 0; i < 1000; i++) {
    names.learn({ type: 'heartbeat', by: 'peer-a', time: i, status: status(i, { name: `name ${i}` }) })
  }
  t.true(sets() - before < 100)
  t.is(names.nameOf('peer-a'), 'name 999')
})

test('neither a peer that only heartbeats name nor "all peers" is shown as a peer', t => {
  const clock = virtualClock()
  const source = new LiveSource({ clock }, { kind: 'status', name: '/memory/a' })
  const named = ['made-up', '*', 'peer-a', '__proto__', '<b>'].map((partner, i) => ({
    ...{ ...told, partner },
    ...{ id: String(i), outcome: 'ok', ago: 1 },
  }))
  source.receive('peer-a', status(1, { exchanges: named }))
  const { peers, edges } = new RunView({ clock, source }, { version: 'test' }).state()
  t.deepEqual(
    peers.map(({ id }) => id),
    ['peer-a'],
  )
  t.deepEqual(edges, [])
})

test('the largest numbers that a heartbeat may hold leave all totals numbers, and all times dates', t => {
  const source = new LiveSource({ clock: virtualClock() }, { kind: 'status', name: '/memory/a' })
  source.receive('peer-b', status(0))
  const exchanges = [{ ...told, id: '1', outcome: 'ok', ago: 1e300, ms: 1e300 }]
  source.receive('peer-a', status(0, { exchanges }))
  for (const peer of ['peer-a', 'peer-b', 'peer-c']) {
    source.receive(peer, status(1, { tokensPerSecond: 1e308, loss: -1e308, staleness: 1e308 }))
  }
  const { totals } = new RunView({ clock: virtualClock(), source }, { version: 'test' }).state()
  t.true(Number.isFinite(totals.tokensPerSecond))
  t.is(totals.loss, null)
  const [exchange] = source.timeline.recent.exchanges.all()
  t.notThrows(() => new Date(exchange!.time - exchange!.ms).toISOString())
})
