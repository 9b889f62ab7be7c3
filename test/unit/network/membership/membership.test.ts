import test from 'ava'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { random } from '../../../../src/core/math/random.ts'
import { Membership, type MembershipInit } from '../../../../src/network/membership/membership.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import type { Transport } from '../../../../src/network/transport.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const HEARTBEAT = 1000
const TIMEOUT = 5000
const TOPIC = 'murmuration/run/status'

/** Peers on one memory network, in virtual time. */
class Swarm {
  readonly network = memoryNetwork()
  readonly clock = virtualClock()
  readonly transports = new Map<string, Transport>()
  readonly memberships = new Map<string, Membership>()
  readonly events: (TelemetryEvent & { of: string })[] = []
  readonly signal = new AbortController().signal

  async peer(name: string, neighbours: string[] = [], init: Partial<MembershipInit> = {}): Promise<Membership> {
    const transport = this.network.transport(name)
    this.transports.set(name, transport)
    await transport.start()
    for (const each of neighbours) await transport.dial(`/memory/${each}`, this.signal)
    const telemetry = { record: (event: TelemetryEvent) => void this.events.push({ ...event, of: name }) }
    const components = { transport, clock: this.clock, random: random(name), telemetry }
    const made = new Membership(components, { run: 'run', heartbeatMs: HEARTBEAT, timeoutMs: TIMEOUT, ...init })
    this.memberships.set(name, made)
    made.update({ state: 'training', shards: ['shard-0'], backend: 'test' })
    await made.start(this.signal)
    return made
  }

  seenBy(name: string): string[] {
    return this.memberships
      .get(name)!
      .peers()
      .map(member => member.peer)
      .sort()
  }

  changes(of: string): string[] {
    return this.events.flatMap(event =>
      event.type === 'membership' && event.of === of ? [`${event.change} ${event.peer} ${event.live}`] : [],
    )
  }
}

test('every peer sees all others within one heartbeat, also those it is not connected to', async t => {
  const swarm = new Swarm()
  await swarm.peer('a')
  await swarm.peer('b', ['a'])
  await swarm.peer('c', ['b'])
  await swarm.peer('d', ['c'])
  await swarm.clock.advance(HEARTBEAT / 2)
  t.deepEqual(swarm.seenBy('a'), ['b', 'c', 'd'])
  t.deepEqual(swarm.seenBy('d'), ['a', 'b', 'c'])
  t.is(swarm.changes('a').length, 3)
  t.deepEqual(swarm.changes('a').at(-1)?.split(' ')[2], '4')
})

test("a status carries its peer's latest values", async t => {
  const swarm = new Swarm()
  const a = await swarm.peer('a')
  const b = await swarm.peer('b', ['a'])
  await swarm.clock.advance(HEARTBEAT)
  b.update({ step: 12, tokens: 6144, loss: 3.25, staleness: 2, tokensPerSecond: 512.5 })
  await swarm.clock.advance(1.2 * HEARTBEAT)
  const { peer, step, tokens, loss, staleness, tokensPerSecond, backend, addresses } = a.peers()[0]!
  t.deepEqual(
    { peer, step, tokens, loss, staleness, tokensPerSecond, backend, addresses },
    {
      peer: 'b',
      step: 12,
      tokens: 6144,
      loss: 3.25,
      staleness: 2,
      tokensPerSecond: 512.5,
      backend: 'test',
      addresses: ['/memory/b'],
    },
  )
  b.update({ loss: Number.NaN, tokensPerSecond: Number.POSITIVE_INFINITY })
  await swarm.clock.advance(2 * HEARTBEAT)
  t.is(a.peers()[0]?.loss, null, 'a diverged peer is still a peer')
  t.deepEqual(a.dropped(), {})
})

test('a change of state or shards is published at once, progress is not', async t => {
  const swarm = new Swarm()
  const a = await swarm.peer('a')
  const b = await swarm.peer('b', ['a'])
  await swarm.clock.advance(HEARTBEAT)
  const sequence = () => a.peers()[0]?.sequence
  const before = sequence()
  b.update({ step: 1 })
  await swarm.clock.advance(1)
  t.is(sequence(), before)
  b.update({ shards: ['shard-0', 'shard-1'] })
  await swarm.clock.advance(1)
  t.deepEqual(a.hosts('shard-1'), ['b'])
  b.update({ state: 'lingering' })
  await swarm.clock.advance(1)
  t.deepEqual(a.hosts('shard-0'), ['b'])
  b.update({ state: 'joining' })
  await swarm.clock.advance(1)
  t.deepEqual(a.hosts('shard-0'), [])
  t.is(a.peers().length, 1)
})

test('a peer that announces its leave has left, for good', async t => {
  const swarm = new Swarm()
  const a = await swarm.peer('a')
  const b = await swarm.peer('b', ['a'])
  const received: string[] = []
  a.watch(({ change, peer, live }) => void received.push(`${change} ${peer} ${live}`))
  await swarm.clock.advance(HEARTBEAT)
  await b.stop(swarm.signal)
  await swarm.transports.get('b')?.stop()
  await swarm.clock.advance(2 * TIMEOUT)
  t.deepEqual(received, ['joined b 2', 'left b 1'])
  t.deepEqual(swarm.changes('a'), received)
})

test('a killed peer is lost soon after its connection broke', async t => {
  const swarm = new Swarm()
  const a = await swarm.peer('a')
  await swarm.peer('b', ['a'])
  await swarm.clock.advance(HEARTBEAT)
  swarm.network.kill('b')
  await swarm.clock.advance(1)
  t.deepEqual(a.hosts('shard-0'), [], 'no peer picks it in the meantime')
  t.deepEqual(swarm.seenBy('a'), ['b'])
  await swarm.clock.advance(1.5 * HEARTBEAT)
  t.deepEqual(swarm.changes('a'), ['joined b 2', 'lost b 1'])
})

test('a peer that falls silent without a broken connection is lost after the timeout', async t => {
  const swarm = new Swarm()
  await swarm.peer('a')
  await swarm.peer('b', ['a'])
  await swarm.clock.advance(HEARTBEAT)
  swarm.network.dropPublished(from => from === 'b')
  await swarm.clock.advance(TIMEOUT - 1.2 * HEARTBEAT)
  t.deepEqual(swarm.seenBy('a'), ['b'])
  await swarm.clock.advance(1.3 * HEARTBEAT)
  t.deepEqual(swarm.seenBy('a'), [])
  swarm.network.dropPublished(() => false)
  await swarm.clock.advance(1.2 * HEARTBEAT)
  t.deepEqual(swarm.changes('a'), ['joined b 2', 'lost b 1', 'joined b 2'])
})

test('a peer whose connection broke stays while its statuses come through others', async t => {
  const swarm = new Swarm()
  await swarm.peer('a')
  await swarm.peer('b', ['a'])
  await swarm.peer('c', ['a', 'b'])
  await swarm.clock.advance(HEARTBEAT)
  swarm.network.cut('a', 'b')
  await swarm.clock.advance(3 * TIMEOUT)
  t.deepEqual(swarm.seenBy('a'), ['b', 'c'])
  t.false(swarm.changes('a').some(change => change.startsWith('lost')))
})

test('a peer learns where the others can be dialled', async t => {
  const swarm = new Swarm()
  await swarm.peer('a')
  await swarm.peer('b', ['a'])
  await swarm.peer('c', ['b'])
  await swarm.transports.get('c')?.handle('/murmuration/test/1.0.0', async () => {})
  await swarm.clock.advance(HEARTBEAT)
  const channel = await swarm.transports.get('a')?.open('c', '/murmuration/test/1.0.0', swarm.signal)
  t.is(channel?.peer, 'c')
})

test('invalid statuses are counted by reason and change nothing', async t => {
  const swarm = new Swarm()
  const a = await swarm.peer('a', [], { maxPeers: 1 })
  await swarm.peer('b', ['a'])
  const outsider = swarm.network.transport('outsider')
  await outsider.start()
  await outsider.dial('/memory/a', swarm.signal)
  await swarm.clock.advance(HEARTBEAT)
  const valid = a.peers()[0]!
  const { peer: _, receivedAt: __, ...status } = valid
  for (const value of [
    '{',
    '{}',
    JSON.stringify({ ...status, version: 9 }),
    JSON.stringify(status),
    'x'.repeat(20_000),
  ]) {
    await outsider.publish(TOPIC, new TextEncoder().encode(value))
  }
  await swarm.clock.advance(1)
  t.deepEqual(a.dropped(), { 'not-json': 1, schema: 1, version: 1, full: 1, 'too-long': 1 })
  t.deepEqual(swarm.seenBy('a'), ['b'])
})

test('announces its leave also when the signal it was started with has fired', async t => {
  const swarm = new Swarm()
  await swarm.peer('a')
  const cancel = new AbortController()
  const transport = swarm.network.transport('b')
  await transport.start()
  await transport.dial('/memory/a', swarm.signal)
  const b = new Membership(
    { transport, clock: swarm.clock, random: random('b') },
    { run: 'run', heartbeatMs: HEARTBEAT },
  )
  await b.start(cancel.signal)
  await swarm.clock.advance(HEARTBEAT)
  cancel.abort()
  await swarm.clock.advance(2 * TIMEOUT)
  t.deepEqual(swarm.seenBy('a'), ['b'], 'it is still there')
  await b.stop(swarm.signal)
  await b.stop(swarm.signal)
  await swarm.clock.advance(1)
  t.deepEqual(swarm.changes('a'), ['joined b 2', 'left b 1'])
})

test('nothing is published after the leave', async t => {
  const swarm = new Swarm()
  await swarm.peer('a')
  const b = await swarm.peer('b', ['a'])
  await swarm.clock.advance(HEARTBEAT)
  const received: string[] = []
  const listener = swarm.network.transport('listener')
  await listener.start()
  await listener.subscribe(TOPIC, from => {
    received.push(from)
    return 'accept'
  })
  await listener.dial('/memory/b', swarm.signal)
  await b.stop(swarm.signal)
  b.update({ state: 'training' })
  await swarm.clock.advance(2 * TIMEOUT)
  t.is(received.filter(from => from === 'b').length, 1)
})

test('refuses settings that make no sense', t => {
  const components = {
    transport: memoryNetwork().transport('a'),
    clock: virtualClock(),
    random: random(1),
  }
  t.throws(() => new Membership(components, { run: 'r', heartbeatMs: 0 }), {
    code: 'USAGE',
    message: /`heartbeatMs`.*0/,
  })
  t.throws(() => new Membership(components, { run: 'r', heartbeatMs: 100, timeoutMs: 150 }), {
    message: /`timeoutMs`.*200/,
  })
  t.throws(() => new Membership(components, { run: 'r', maxPeers: 0 }), { message: /`maxPeers`/ })
})

test('with the scope of neighbours, a peer knows only those that it is connected to', async t => {
  const swarm = new Swarm()
  await swarm.peer('a', [], { scope: 'neighbours' })
  await swarm.peer('b', ['a'], { scope: 'neighbours' })
  await swarm.peer('c', ['b'], { scope: 'neighbours' })
  await swarm.clock.advance(2 * TIMEOUT)
  t.deepEqual([swarm.seenBy('a'), swarm.seenBy('b')], [['b'], ['a', 'c']])
})

async function grownSwarm(): Promise<{ swarm: Swarm; first: Membership }> {
  const swarm = new Swarm()
  for (let i = 0; i < 25; i++) await swarm.peer(`p${i}`, i > 0 ? [`p${i - 1}`] : [], { grows: true })
  await swarm.clock.advance(20_000)
  return { swarm, first: swarm.memberships.get('p0')! }
}

const losses = ({ events }: Swarm): number => events.filter(each => 'change' in each && each.change === 'lost').length

test('heartbeats of a large swarm are rare, while newcomers and new states are heard soon', async t => {
  const { swarm, first } = await grownSwarm()
  const before = first.get('p9')!
  t.like(before, { intervalMs: 12_000, addresses: ['/memory/p9'] })
  await swarm.clock.advance(60_000)
  t.true(first.get('p9')!.sequence - before.sequence <= 6)
  swarm.memberships.get('p9')!.update({ state: 'lingering' })
  await swarm.peer('new', ['p3'], { grows: true })
  await swarm.clock.advance(300)
  t.is(first.get('p9')!.state, 'lingering')
  t.true(swarm.seenBy('new').includes('p3'))
  await swarm.clock.advance(3500)
  t.is(swarm.seenBy('new').length, 25)
  t.is(losses(swarm), 0)
  await swarm.transports.get('p24')!.stop()
  await swarm.clock.advance(35_000)
  t.false(swarm.seenBy('p0').includes('p24'))
})

test('a large swarm gives a newcomer whose statuses are held up as long as any member', async t => {
  const { swarm } = await grownSwarm()
  const late = await swarm.peer('late', ['p3'], { grows: true })
  swarm.transports.get('late')!.publish = async () => {}
  await swarm.clock.advance(3 * TIMEOUT)
  t.is(swarm.memberships.get('p0')!.get('late')?.intervalMs, HEARTBEAT)
  t.is(late.peers().length, 25)
  await swarm.clock.advance(4 * TIMEOUT)
  t.false(swarm.seenBy('p0').includes('late'))
})

test('a swarm that loses most members keeps its interval for a while, since it may be overloaded', async t => {
  const { swarm, first } = await grownSwarm()
  for (let i = 5; i < 25; i++) await swarm.transports.get(`p${i}`)!.stop()
  await swarm.clock.advance(50_000)
  t.is(first.peers().length, 4)
  t.is(first.get('p1')!.intervalMs, 12_000)
  await swarm.clock.advance(60_000)
  t.is(first.get('p1')!.intervalMs, HEARTBEAT)
  t.is(first.peers().length, 4)
})

/** The interval and the number of exchanges in the statuses of a peer that sends so many bytes to each other one, every 800 ms. */
async function underLoad(sites: number, ...loads: { bytesSent: number; ms: number }[]): Promise<unknown[]> {
  const swarm = new Swarm()
  for (let i = 0; i < sites; i++) await swarm.peer(`p${i}`, i > 0 ? ['p0'] : [], { grows: true })
  const exchange = { id: 'x', shard: 'all', outcome: 'ok', bytesReceived: 1, staleness: 0, distance: 0 }
  for (const load of loads.flatMap(each => Array<typeof each>(60).fill(each))) {
    for (let i = 1; i < sites; i++)
      swarm.memberships.get('p0')!.reportExchange({ ...exchange, ...load, partner: `p${i}` })
    await swarm.clock.advance(800)
  }
  const { intervalMs, exchanges } = swarm.memberships.get('p1')!.get('p0')!
  return [Math.round(intervalMs! / 100) / 10, exchanges?.length, losses(swarm)]
}

test('heartbeats take a small share of a slow link, within a bound, and return to their rate on a fast one', async t => {
  const [slow, starved, fast] = [
    { bytesSent: 8000, ms: 800 },
    { bytesSent: 500, ms: 800 },
    { bytesSent: 1e6, ms: 800 },
  ]
  t.deepEqual(await underLoad(4, slow), [2.8, 1, 0]) // 3 statuses of 1.1 kB are 4% of 30 kB/s for 2.8 s
  t.deepEqual(await underLoad(10, starved), [4, 1, 0])
  t.deepEqual(await underLoad(10, starved, fast), [2.5, 8, 0])
  t.is((await underLoad(4, { bytesSent: 100, ms: 5 }))[0], 1)
})
