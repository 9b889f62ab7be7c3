import { once } from 'node:events'
import test from 'ava'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { LiveHub } from '../../../../src/dashboard/server/live-hub.ts'
import { newRoutes } from '../../../../src/dashboard/server/routes.ts'
import { StreamRoute } from '../../../../src/dashboard/server/stream-route.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import { RunView } from '../../../../src/dashboard/view/run-view.ts'
import { HttpServer } from '../../../../src/http/http-server.ts'
import { dashboardUnderTest, type Message, type Messages } from '../../../support/dashboard-requests.ts'
import { merged, swarmEvents } from '../../../support/swarm-events.ts'
import { exchangeEvent, stepEvent } from '../../run/records/events.ts'

function empty() {
  return new LiveSource({ clock: systemClock }, { kind: 'local', name: 'test' })
}

async function until(messages: Messages, accepts: (message: Message) => boolean): Promise<Message> {
  for (;;) {
    const message = await messages.next()
    if (!message) throw new Error('The stream ended')
    if (accepts(message)) return message
  }
}

const now = () => Date.now()

test('a stream starts with a snapshot and sends all clients the changes', async t => {
  const source = empty()
  source.write({ type: 'state', state: 'training', time: now(), by: 'peer-a' })
  const { listen } = await dashboardUnderTest(t, source)
  const [one, other] = [await listen('/api/stream'), await listen('/api/stream')]
  for (const messages of [one, other]) {
    const first = await messages.next()
    t.is(first?.event, 'snapshot')
    if (first?.event === 'snapshot')
      t.deepEqual(
        first.data.state.peers.map(({ id }) => id),
        ['peer-a'],
      )
  }
  source.write(stepEvent({ by: 'peer-a', time: now() }))
  source.write(exchangeEvent({ by: 'peer-a', partner: 'peer-b', time: now() }))
  for (const messages of [one, other]) {
    const delta = await until(messages, ({ event }) => event === 'delta')
    if (delta.event !== 'delta') return t.fail()
    t.deepEqual(delta.data.peers.map(({ id }) => id).sort(), ['peer-a', 'peer-b'])
    t.is(delta.data.exchanges.length, 1)
    t.is(delta.data.edges.length, 1)
    t.is(delta.data.totals.exchanges.ok, 1)
  }
})

test('a server that stops sends the last changes first', async t => {
  const source = empty()
  const { listen, dashboard } = await dashboardUnderTest(t, source)
  const messages = await listen('/api/stream')
  await messages.next()
  source.joinUrl = 'http://127.0.0.1:1'
  await dashboard.stop()
  t.like(await until(messages, ({ event }) => event === 'run'), { data: { joinable: true } })
})

test('a client that reconnects gets what it missed, once', async t => {
  const source = empty()
  const { listen } = await dashboardUnderTest(t, source)
  source.write({ type: 'state', state: 'training', time: now(), by: 'peer-a' })
  const first = await listen('/api/stream')
  await first.next()
  source.write(exchangeEvent({ id: 'seen', time: now() }))
  const seen = await until(first, ({ event }) => event === 'delta')
  first.close()
  source.write(exchangeEvent({ id: 'missed', time: now() }))
  source.write({ type: 'warning', reason: 'odd', message: 'missed too', time: now(), by: 'peer-a' })
  const again = await listen('/api/stream', { headers: { 'last-event-id': seen.id } })
  const snapshot = await again.next()
  if (snapshot?.event !== 'snapshot') return t.fail()
  t.deepEqual(
    snapshot.data.missed.exchanges.map(({ id }) => id),
    ['missed'],
  )
  t.deepEqual(
    snapshot.data.missed.entries.map(({ text }) => text),
    ['missed too'],
  )
  t.is(snapshot.data.state.edges[0]?.ok, 2)
  const third = await (await listen(`/api/stream?since=${seen.id}`)).next()
  t.deepEqual(
    third?.event === 'snapshot' ? third.data.missed : undefined,
    snapshot.data.missed,
    'asked for by the address',
  )
  for (const id of ['', 'nonsense', 'a.b.c.d', '....']) {
    const fresh = await (await listen('/api/stream', { headers: { 'last-event-id': id } })).next()
    t.is(fresh?.event === 'snapshot' ? fresh.data.missed.exchanges.length : -1, 0, id)
  }
})

test('what one client missed while others were connected is sent once', async t => {
  const source = empty()
  const { listen } = await dashboardUnderTest(t, source)
  source.write({ type: 'state', state: 'training', time: now(), by: 'peer-a' })
  const other = await listen('/api/stream')
  const first = await other.next()
  source.write(exchangeEvent({ id: 'missed', time: now() }))
  const again = await listen(`/api/stream?since=${first!.id}`)
  const snapshot = await again.next()
  source.write(exchangeEvent({ id: 'after', time: now() }))
  const delta = await until(again, ({ event }) => event === 'delta')
  if (snapshot?.event !== 'snapshot' || delta.event !== 'delta') return t.fail()
  t.deepEqual(
    [...snapshot.data.missed.exchanges, ...delta.data.exchanges].map(({ id }) => id),
    ['missed', 'after'],
  )
  const heard = await until(other, ({ event }) => event === 'delta')
  t.deepEqual(heard.event === 'delta' ? heard.data.exchanges.map(({ id }) => id) : [], ['missed'])
})

test('a replay sends every exchange and ends in the state that was followed live', async t => {
  const events = merged(swarmEvents('stream', { peers: 3, steps: 60 }))
  const source = empty()
  for (const event of events) source.write(event)
  source.end()
  const { listen, ask } = await dashboardUnderTest(t, source)
  const messages = await listen(`/api/stream?at=${events[0]!.time - 1}&speed=3`)
  const exchanges: string[] = []
  const peers = new Map<string, unknown>()
  for (let message = await messages.next(); message; message = await messages.next()) {
    if (message.event === 'end') break
    if (message.event !== 'delta') continue
    for (const { id } of message.data.exchanges) exchanges.push(id)
    for (const peer of message.data.peers) peers.set(peer.id, peer)
  }
  const begun = events.filter(event => event.type === 'exchange' && event.role === 'initiator')
  t.deepEqual(
    exchanges,
    begun.map(event => (event.type === 'exchange' ? event.id : '')),
  )
  const state = JSON.parse((await ask('/api/state')).body)
  t.deepEqual([...peers.values()], state.peers)
  const resumed = await listen(`/api/stream?at=0&speed=1000`, {
    headers: { 'last-event-id': `replay.${events.at(-1)!.time}` },
  })
  const snapshot = await resumed.next()
  t.is(snapshot?.event === 'snapshot' ? snapshot.data.state.time : 0, events.at(-1)!.time)
})

test('the number of streams is limited, and stopping ends them', async t => {
  const { listen, ask, dashboard } = await dashboardUnderTest(t, empty())
  const held = await Promise.all(Array.from({ length: 64 }, () => listen('/api/stream')))
  t.is((await ask('/api/stream')).status, 503)
  held[0]!.close()
  await until(held[1]!, ({ event }) => event === 'snapshot')
  while ((await ask('/api/stream', { method: 'HEAD' })).status === 503);
  await dashboard.stop()
  t.is(await held[1]!.next(), undefined)
})

test('a client that leaves while its run is looked up takes no place', async t => {
  const view = new RunView({ clock: systemClock, source: empty() }, { version: 'test' })
  const hub = new LiveHub({ clock: systemClock, view, session: 'test' })
  const stream = new StreamRoute({ clock: systemClock, view, hub })
  const routes = newRoutes()
  routes.get('/', c => stream.open(c))
  routes.get('/left', async c => {
    c.env.incoming.socket.destroy()
    await once(c.env.outgoing, 'close')
    return stream.open(c)
  })
  const server = new HttpServer(routes, { port: 0 })
  t.teardown(() => server.stop())
  const { url } = await server.start()
  for (let i = 0; i < 64; i++) await t.throwsAsync(fetch(`${url}left`))
  t.is((await fetch(url, { method: 'HEAD' })).status, 200)
})
