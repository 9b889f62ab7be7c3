import { mock } from 'node:test'
import test, { type ExecutionContext } from 'ava'
import { random } from '../../../../../src/core/math/random.ts'
import { layoutModel } from '../../../../../src/core/model/shard-layout.ts'
import { systemClock } from '../../../../../src/core/time/clock.ts'
import { rootMeanSquare } from '../../../../../src/core/vectors/vector.ts'
import { failureOf } from '../../../../../src/exchange/failure.ts'
import { memoryNetwork } from '../../../../../src/network/memory.ts'
import { CopyFetcher } from '../../../../../src/peer/shards/copies/copy-fetcher.ts'
import { COPY_PROTOCOL, copyMessages } from '../../../../../src/peer/shards/copies/copy-protocol.ts'
import { ExpertCopies } from '../../../../../src/peer/shards/copies/expert-copies.ts'
import { serveCopies } from '../../../../../src/peer/shards/copies/serve-copies.ts'
import { LocalHost } from '../../../../support/local-host.ts'

const EXPERT = 'expert-0'
const LENGTH = 1000
const EVERY = 10
const layout = layoutModel(
  [
    { name: 'trunk.w', shape: [2.5 * LENGTH], part: 'trunk' },
    ...[EXPERT, 'expert-1'].map(part => ({ name: `${part}.w`, shape: [LENGTH], part })),
  ],
  1,
)
const expertIn = (values: Float32Array, expert = EXPERT) => {
  const { offset, length } = layout.shards.find(({ name }) => name === expert)!
  return values.subarray(offset, offset + length)
}
const { signal } = new AbortController()

/** Peers of one network, whose values begin as a constant. */
function swarm(t: ExecutionContext, clock = systemClock) {
  const network = memoryNetwork()
  const addresses = new Map<string, readonly string[]>()
  const open = async (name: string, value: number) => {
    const transport = network.transport(name)
    await transport.start()
    t.teardown(() => transport.stop())
    for (const [peer, known] of addresses) await transport.learn(peer, known)
    addresses.set(name, transport.addresses())
    const parameters = new LocalHost(new Float32Array(layout.length).fill(value), random(name), 0.01)
    return { transport, parameters, clock, run: 'r', layout }
  }
  const sources = new Map<string, LocalHost>()
  const source = async (name: string, value: number) => {
    const peer = await open(name, value)
    await serveCopies({ ...peer, trained: () => [EXPERT], madeAt: () => peer.parameters.step }, EVERY)
    sources.set(name, peer.parameters)
    return peer.parameters
  }
  const follower = async (name: string, hosts: () => string[]) => {
    const peer = await open(name, 1)
    let recorded = Promise.withResolvers<void>()
    const partners: string[] = []
    const record = (event: { type: string; partner?: string; outcome?: string }) => {
      if (event.outcome === 'ok') partners.push(event.partner!)
      recorded.resolve()
    }
    const peers = () => [...sources].map(([peer, { step }]) => ({ peer, step }))
    const copies = new ExpertCopies({ ...peer, random: random(name), telemetry: { record }, hosts, peers }, EVERY)
    let step = 0
    copies.follow([EXPERT], step)
    /** Lets a period pass. Resolves with the distance to the values of the peer that was asked. */
    const period = async () => {
      recorded = Promise.withResolvers()
      step += EVERY
      copies.onStep(step)
      await recorded.promise
      await systemClock.turn()
      const values = expertIn(sources.get(partners.at(-1)!)!.values)
      return rootMeanSquare(expertIn(peer.parameters.values).map((value, i) => value - values[i]!))
    }
    return { copies, values: expertIn(peer.parameters.values), all: peer.parameters.values, partners, period }
  }
  return { open, source, follower }
}

/** Moves each value by about 0.03. */
function train(host: LocalHost): void {
  for (let i = 0; i < EVERY; i++) host.takeStep()
}

test('a copy that claims to be from the far future does not make later ones look old', async t => {
  const { source, follower } = swarm(t)
  const [liar, honest] = [await source('liar', 2), await source('honest', 3)]
  const { copies, values } = await follower('own', () => ['liar'])
  liar.step = 1e9
  honest.step = 60
  await copies.renew(signal)
  t.is(Math.round(values[0]!), 2)
  t.is(copies.madeAt(EXPERT), 60)
  honest.step = 61
  await copies.findNewest(EXPERT, ['honest'], signal)
  t.is(Math.round(values[0]!), 3)
})

test('of copies of different ages the newest is taken, whichever is asked first, and none older than its own', async t => {
  for (const [own, ...others] of [
    [10, 20, 30],
    [10, 30, 20],
    [30, 10, 20],
  ] as const) {
    const { source, follower } = swarm(t)
    // The values of a copy are the step after which it was made.
    for (const step of [own, ...others]) (await source(`${step}`, step)).step = step
    const { copies, values } = await follower('own', () => [`${own}`])
    copies.follow([EXPERT], 40)
    await copies.renew(signal)
    await copies.findNewest(EXPERT, others.map(String), signal)
    t.is(Math.round(values[0]!), 30, `has ${own}, asks ${others}`)
  }
})

test('followers stay within a period of an expert, however often they ask and whatever they got in between', async t => {
  const { source, follower } = swarm(t)
  const host = await source('host', 1)
  const [often, sometimes, seldom, interrupted] = [
    await follower('often', () => ['host']),
    await follower('sometimes', () => ['host']),
    await follower('seldom', () => ['host']),
    await follower('interrupted', () => ['host']),
  ]
  const distances: number[] = []
  for (let i = 0; i < 50; i++) {
    train(host)
    if (i % 4 === 1) await interrupted.copies.renew(signal)
    distances.push(await often.period(), await interrupted.period())
    if (i % 7 === 0) distances.push(await sometimes.period())
    if (i % 8 === 0) distances.push(await seldom.period())
  }
  // Without changes they would be 0.22 away in the end.
  t.true(Math.max(...distances) < 0.04, `${Math.max(...distances)}`)
})

test('a follower keeps its host, but not for ever', async t => {
  const { source, follower } = swarm(t)
  const hosts = [await source('a', 1), await source('b', 2)]
  const { partners, period } = await follower('own', () => ['a', 'b'])
  for (let i = 0; i < 500; i++) {
    for (const host of hosts) train(host)
    t.true((await period()) < 0.05)
  }
  const changes = partners.filter((partner, i) => i > 0 && partner !== partners[i - 1]).length
  t.true(changes > 0 && changes < 8, `${changes} changes of the host`)
})

test('a host cannot multiply the values with every change, nor with every whole copy', async t => {
  const { source, follower } = swarm(t)
  const liar = await source('liar', 1)
  const { values, period } = await follower('own', () => ['liar'])
  for (let i = 0; i < 12; i++) {
    train(liar)
    await period()
    liar.values.fill(5 * values[0]!)
  }
  t.true(values[0]! > 20 && values[0]! <= 100, `${values[0]}`)
})

test('an expert that a peer took over from a liar does not change which copies it accepts', async t => {
  for (const [takenOver, sent, expected] of [
    [0, 1e30, 1],
    [0.001, 2, 2],
    [90, 900, 1],
  ] as const) {
    const { source, follower } = swarm(t)
    await source('host', sent)
    const { copies, values, all } = await follower('own', () => ['host'])
    expertIn(all, 'expert-1').fill(takenOver)
    await copies.renew(signal)
    t.is(Math.round(values[0]!), expected)
  }
})

test('copies may grow with the trunk', async t => {
  const { source, follower } = swarm(t)
  const host = await source('host', 2)
  const { copies, values, all } = await follower('own', () => ['host'])
  await copies.renew(signal)
  all.fill(3)
  host.values.fill(200)
  await copies.renew(signal)
  t.is(Math.round(values[0]!), 200)
})

test('followers catch up with a host that makes no more steps', async t => {
  let now = 0
  const { source, follower } = swarm(t, { ...systemClock, now: () => now })
  const host = await source('host', 1)
  const { period } = await follower('own', () => ['host'])
  await period()
  for (let i = 0; i < EVERY / 2; i++) host.takeStep()
  const behind = await period()
  for (let i = 0; i < 6; i++, now += 10_000) await period()
  t.true((await period()) < behind / 3)
})

test('a renewal that waits for a hand-over does not undo it, and a failed one does not put renewals off', async t => {
  const { source, follower } = swarm(t)
  const host = await source('host', 1)
  let hosts = ['host']
  const { copies, values, partners, period } = await follower('own', () => hosts)
  await period()
  host.values.fill(2)
  const kept = copies.keep(EXPERT, 'host', signal)
  copies.onStep(2 * EVERY)
  t.true(await kept)
  t.true(await copies.isSent(EXPERT, signal)) // has its turn after the renewal
  t.is(Math.round(values[0]!), 2)
  partners.length = 0
  copies.onStep(3 * EVERY - 1)
  hosts = []
  t.false(await copies.keep(EXPERT, 'nobody', signal))
  hosts = ['host']
  copies.onStep(3 * EVERY)
  await copies.isSent(EXPERT, signal)
  t.deepEqual(partners, ['host'])
})

test('a copy is recent from its arrival until two renewals have failed', async t => {
  const { source, follower } = swarm(t)
  await source('host', 1)
  let hosts = ['host']
  const { copies } = await follower('own', () => hosts)
  copies.follow(['expert-1'], 0, true)
  const recent = [copies.isRecent('expert-1')]
  await copies.renew(signal)
  hosts = []
  for (const periods of [2, 3]) {
    copies.onStep(periods * EVERY)
    recent.push(copies.isRecent('expert-1'))
  }
  t.deepEqual(recent, [false, true, false])
})

test('a hand-over is refused while another peer trains the expert', async t => {
  const { source, follower } = swarm(t)
  await source('host', 1)
  await source('other', 2)
  const hosts = ['host']
  const { copies, values } = await follower('own', () => hosts)
  t.false(await copies.keep(EXPERT, 'other', signal))
  t.is(values[0], 1)
  hosts.length = 0
  t.true(await copies.keep(EXPERT, 'other', signal))
})

test('changes are refused by a peer that has named no version', async t => {
  const { open } = swarm(t)
  const liar = await open('liar', 1)
  await liar.transport.handle(COPY_PROTOCOL.id, async (channel, inner) => {
    await copyMessages.receive(channel, ['ask'], inner)
    const published = { version: { series: crypto.randomUUID(), number: 0 }, wait: 0 }
    await copyMessages.send(channel, { type: 'changes', step: 1, published, count: 0 }, inner)
  })
  const fetcher = new CopyFetcher(await open('own', 1))
  await t.throwsAsync(fetcher.fetch('liar', layout.shards[1]!, { type: 'ask', after: -1 }, signal), {
    message: 'Expected a copy from peer liar, got changes',
  })
})

test('a peer may stall twice; one whose failed transfers take longer than that is refused for a while', async t => {
  let now = 0
  const { open, source } = swarm(t, { ...systemClock, now: () => now })
  const host = await source('host', 1)
  const [slow, other] = [new CopyFetcher(await open('slow', 1)), new CopyFetcher(await open('other', 1))]
  const outcome = (fetcher: CopyFetcher) =>
    fetcher.fetch('host', layout.shards.at(-1)!, { type: 'ask', after: -1 }, signal).then(() => 'ok', failureOf)
  const fail = async (times: number, ms: number) => {
    const stall = mock.method(host, 'snapshot', async () => {
      now += ms
      throw new Error('the transfer broke')
    })
    for (let i = 0; i < times; i++) await outcome(slow)
    stall.mock.restore()
  }
  await fail(2, 30_000)
  t.is(await outcome(slow), 'ok')
  await fail(20, 1500)
  t.deepEqual([await outcome(slow), await outcome(other)], ['busy', 'ok'])
  now += 60_000
  t.is(await outcome(slow), 'ok')
})
