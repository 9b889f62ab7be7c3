import test from 'ava'
import type { ExchangeEvent } from '../../../../src/core/events/telemetry.ts'
import type { Clock } from '../../../../src/core/time/clock.ts'
import type { Moments } from '../../../../src/core/vectors/parameters.ts'
import { consensusDistance } from '../../../../src/core/vectors/vector.ts'
import { fragments } from '../../../../src/exchange/algorithms/fragments.ts'
import type { AveragerFactory, Contribution } from '../../../../src/exchange/averager.ts'
import { cutOf, encodeFragment, fragmentTopic, publicationBytes } from '../../../../src/exchange/fragments/message.ts'
import { deriveTransport } from '../../../../src/network/derived-transport.ts'
import { withReplaceableHandlers } from '../../../../src/network/replaceable-handlers.ts'
import { MAX_PUBLISH_BYTES, MAX_PUBLISH_WINDOW_BYTES, type Transport } from '../../../../src/network/transport.ts'
import { addExchange, emptyTotals } from '../../../../src/run/records/exchange-totals.ts'
import { averagingSwarm, conserved, relativeDrift, type SwarmInit } from '../../../support/averaging-pair.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

type Settings = NonNullable<Parameters<typeof fragments>[0]>

const whole = (more: Settings = {}) => fragments({ every: 'auto', weight: 1, aggregation: 'mean', ...more })

/** Each peer's values are 1 plus its number. */
const initial = (peer: number, length: number) => new Float32Array(length).fill(1 + peer)

/** A swarm in virtual time whose links are open. */
async function swarmOf(init: SwarmInit) {
  const clock = virtualClock(40)
  const swarm = await averagingSwarm({ clock, ...init })
  /** Has one peer begin an exchange, and lets it end. */
  const exchange = async (peer = 0, ms = 10) => {
    const outcome = swarm.peers[peer]!.averager.exchange('shard-0')
    await clock.advance(ms)
    return await outcome
  }
  const events = (peer: number) =>
    swarm.peers[peer]!.events.filter(({ type }) => type === 'exchange') as ExchangeEvent[]
  const totals = (peer: number) => events(peer).reduce(addExchange, emptyTotals)
  return { ...swarm, clock, exchange, events, totals, hosts: swarm.peers.map(({ host }) => host) }
}

const isNear = (values: Float32Array, expected: number, error = 0.01) =>
  values.every(value => Math.abs(value - expected) < error)

/** Holds back what the first peer publishes. */
function delayed(clock: () => Clock, ms: number): SwarmInit['wrap'] {
  return (transport, peer) =>
    peer > 0
      ? transport
      : deriveTransport(transport, {
          async publish(topic, data) {
            void clock()
              .sleep(ms)
              .then(() => transport.publish(topic, data))
          },
        })
}

test('a peer answers a neighbour that publishes, and both meet in the middle', async t => {
  const swarm = await swarmOf({ peers: 2, groups: [200_000], initial, factory: whole() })
  t.is(await swarm.exchange(), 'ok')
  for (const { values } of swarm.hosts) t.true(isNear(values, 1.5))
  t.like(swarm.totals(1), { exchanges: { tried: 1, ok: 1 }, bytesReceived: swarm.totals(0).bytesSent })
  await swarm.stop()
})

test('steps that are made while shards travel are not lost', async t => {
  const swarm = await swarmOf({ peers: 2, initial, factory: whole(), wrap: delayed(() => swarm.clock, 1000) })
  const before = conserved(swarm.hosts)
  const outcome = swarm.peers[0]!.averager.exchange('shard-0')
  await swarm.clock.advance(500)
  swarm.hosts[0]!.values.fill(11)
  await swarm.clock.advance(1000)
  t.is(await outcome, 'ok')
  t.true(isNear(swarm.hosts[0]!.values, 11.5))
  t.true(conserved(swarm.hosts).every((sum, i) => Math.abs(sum - before[i]! - 10) < 1e-4))
  await swarm.stop()
})

for (const policy of ['none', 'polynomial'] as const)
  test(`a shard that arrives after the others have begun their next exchange is not lost, with the staleness policy ${policy}`, async t => {
    // The first peer mixes the others' shards at once, but its own takes a second.
    const swarm = await swarmOf({
      peers: 3,
      initial,
      factory: whole({ staleness: { policy } }),
      wrap: delayed(() => swarm.clock, 1000),
    })
    const before = conserved(swarm.hosts)
    for (let turn = 0; turn < 2; turn++) await swarm.exchange(1, 100)
    await swarm.clock.advance(5000)
    t.true(swarm.hosts[0]!.values[0]! > 1.5)
    t.true(relativeDrift(before, conserved(swarm.hosts), swarm.hosts) < 1e-6)
    await swarm.stop()
  })

for (const [title, settings] of Object.entries({ 'whole shards': { every: 'auto' }, slices: { length: 300 } } as const))
  test(`${title} bring four peers together, and keep their sum`, async t => {
    const swarm = await swarmOf({ peers: 4, factory: fragments({ ...settings, aggregation: 'mean' }) })
    const distance = () => consensusDistance(swarm.hosts.map(({ values }) => values))
    const [start, sum] = [distance(), conserved(swarm.hosts)]
    for (let peer = 0; peer < 4; peer++) await swarm.exchange(peer)
    const linked = conserved(swarm.hosts)
    for (let turn = 0; turn < 16; turn++) await swarm.exchange(turn % 4)
    t.true(distance() < 1e-3 * start, `${distance()} of ${start}`)
    t.true(relativeDrift(linked, conserved(swarm.hosts), swarm.hosts) < 1e-6)
    t.true(relativeDrift(sum, linked, swarm.hosts) < 0.1)
    await swarm.stop()
  })

for (const [settings, moved] of [
  [{ every: 5, sliced: false }, 1000],
  [{ every: 'auto' }, 1000],
  [{ every: 'auto', sliced: true }, 100],
  [{ every: 5 }, 1000],
] as const)
  test(`with ${JSON.stringify(settings)}, an exchange moves ${moved} values by \`weight\`, and says so`, async t => {
    const factory = fragments({ ...settings, length: 100, aggregation: 'mean' })
    const swarm = await swarmOf({ peers: 3, initial, factory })
    await swarm.exchange()
    t.true(isNear(swarm.hosts[0]!.values.subarray(0, moved), 1.75))
    t.true(isNear(swarm.hosts[0]!.values.subarray(moved), 1, 1e-9))
    const covered = swarm.events(0).flatMap(({ covered }) => covered ?? [])
    t.deepEqual(covered, [moved / 2000, moved / 2000])
    await swarm.stop()
  })

test('on a ring, a peer mixes with its two neighbours alone', async t => {
  const swarm = await swarmOf({ peers: 6, initial, factory: whole({ topology: 'ring' }) })
  for (let turn = 0; turn < 6; turn++) await swarm.exchange(turn)
  for (let peer = 0; peer < 6; peer++)
    t.deepEqual(
      [...new Set(swarm.events(peer).flatMap(({ weight, partner }) => (weight ? partner : [])))].sort(),
      [1, 5].map(shift => `peer-00${(peer + shift) % 6}`).sort(),
    )
  await swarm.stop()
})

test('a graph for another number of peers is named once, and nothing is mixed', async t => {
  const swarm = await swarmOf({ peers: 3, initial, factory: whole({ topology: { kind: 'edges', edges: [[0, 1]] } }) })
  for (let turn = 0; turn < 2; turn++) t.is(await swarm.exchange(), 'no-partner')
  t.like(
    swarm.peers[0]!.events.map(event => event.type === 'warning' && event.reason),
    { 0: 'no-topology', length: 1 },
  )
  await swarm.stop()
})

test('changes that int8 would round away are averaged', async t => {
  const swarm = await swarmOf({ peers: 2, initial: (_, length) => initial(0, length), factory: whole() })
  for (const [i, { values }] of swarm.hosts.entries()) values.fill(1 + 1e-4 * (1 + 2 * i), 1)
  for (let turn = 0; turn < 2; turn++) await swarm.exchange()
  for (const { values } of swarm.hosts) t.true(isNear(values.subarray(1), 1.0002, 1e-6))
  await swarm.stop()
})

test('staleness is the age of a shard, whatever the step counters and clocks of the two peers say', async t => {
  for (const [steps, outcome] of [
    [2, 'ok'],
    [3, 'too-stale'],
  ] as const) {
    const factory: AveragerFactory = components => {
      const { clock, transport } = components
      const shifted = {
        now: () => clock.now() + 1e7,
        date: clock.date,
        turn: clock.turn,
        sleep: clock.sleep.bind(clock),
      }
      const settings = { every: 1e9, staleness: { policy: 'bounded', bound: 2 } } as const
      return whole(settings)({ ...components, clock: transport.id === 'peer-000' ? shifted : clock })
    }
    const swarm = await swarmOf({ peers: 2, initial, factory, wrap: delayed(() => swarm.clock, 1000) })
    const { averager } = swarm.peers[1]!
    averager.onStep(500)
    await swarm.clock.advance(100)
    const exchanged = swarm.peers[0]!.averager.exchange('shard-0')
    for (let step = 1; step <= steps; step++) {
      await swarm.clock.advance(100)
      averager.onStep(500 + step)
    }
    await swarm.clock.advance(1000)
    await exchanged
    t.like(
      swarm.events(1).findLast(({ role }) => role === 'initiator'),
      { outcome, staleness: steps },
    )
    t.true(isNear(swarm.hosts[0]!.values, outcome === 'ok' ? 1.5 : 1), 'a refusal holds for both sides')
    t.like(swarm.totals(1).exchanges, { tried: 1, ok: Number(outcome === 'ok') })
    t.deepEqual(swarm.totals(0).answered.failed, outcome === 'ok' ? {} : { 'too-stale': 1 })
    t.true(isNear(swarm.hosts[1]!.values, outcome === 'ok' ? 1.5 : 2))
    await swarm.stop()
  }
})

/** The first site makes ten steps while a shard travels, and the second one in two such times. Neither learns. */
async function fastAndSlow(factory: AveragerFactory) {
  const wrap: SwarmInit['wrap'] = transport => delayed(() => swarm.clock, 1000)!(transport, 0)
  const swarm = await swarmOf({ peers: 2, initial, factory, wrap })
  for (let step = 1; step <= 200; step++) {
    await swarm.clock.advance(100)
    swarm.peers[0]!.averager.onStep(step)
    if (step % 20 === 0) swarm.peers[1]!.averager.onStep(step / 20)
  }
  await swarm.clock.advance(5000)
  await swarm.stop()
  const weights = (peer: number) => swarm.events(peer).flatMap(({ weight }) => weight || [])
  return { ...swarm, weights, mean: (swarm.hosts[0]!.values[0]! + swarm.hosts[1]!.values[0]!) / 2 }
}

for (const staleness of [{ policy: 'polynomial' }, { policy: 'hinge', bound: 2 }] as const)
  test(`${staleness.policy}: a fast and a slow site damp each other alike, so both keep their share`, async t => {
    const { weights, mean } = await fastAndSlow(whole({ staleness }))
    t.true(weights(0).filter(weight => weight < 0.6).length > 3, `${weights(0)}`)
    t.deepEqual(weights(1), weights(0))
    t.true(Math.abs(mean - 1.5) < 1e-3, `${mean}`)
  })

test('sites of unequal weight and degree preserve their weighted sum', async t => {
  // The first site is the hub of four others, which have no other neighbour.
  const weights = [1, 8, 8, 4, 1]
  const factory: AveragerFactory = components => {
    const i = Number(components.transport.id.at(-1))
    const partners = (shard: string) => components.partners(shard).filter(peer => i === 0 || peer === 'peer-000')
    const usual = {
      furthest: 0.9,
      period: () => 1,
      hasEqualSteps: false,
      isCoordinated: true,
      moments: 'none',
    } as const
    return whole()({ ...components, partners, contribution: { ...usual, weight: () => weights[i]! } })
  }
  const swarm = await swarmOf({ peers: 5, initial, factory })
  const sum = () => swarm.hosts.reduce((total, { values }, i) => total + weights[i]! * values[0]!, 0)
  const before = sum()
  await swarm.exchange()
  t.true(swarm.hosts[0]!.values[0]! > 2)
  t.true(Math.abs(sum() - before) < 1e-3, `${sum()} of ${before}`)
  await swarm.stop()
})

/** Two sites with Adam's moments, of which the first moment is 1 and -1, and the second 4 and 16. */
async function twoSites(changes: readonly Partial<Contribution>[]) {
  const moments = [
    { first: 1, second: 4 },
    { first: -1, second: 16 },
  ]
  const factory: AveragerFactory = components => {
    const i = Number(components.transport.id.at(-1))
    const own = moments[i]!
    Object.assign(components.parameters, {
      async readMoments(_: number, into: Moments) {
        for (const kind of ['first', 'second'] as const) into[kind].fill(own[kind])
        return true
      },
      async addMoments(_: number, delta: Moments) {
        for (const kind of ['first', 'second'] as const) own[kind] += delta[kind][0]!
      },
    })
    const usual = { weight: () => 1, furthest: 0.9, period: () => 1, hasEqualSteps: false, isCoordinated: true }
    return whole()({ ...components, contribution: { ...usual, moments: 'both', ...changes[i] } })
  }
  const swarm = await swarmOf({ peers: 2, initial, factory })
  await swarm.exchange()
  await swarm.stop()
  return {
    moments,
    values: swarm.hosts.map(({ values }) => Number(values[0]!.toFixed(2))),
    sent: swarm.totals(0).bytesSent,
  }
}

test('sites mix the moments that both share, and send no others', async t => {
  const [both, second, none] = [
    await twoSites([]),
    await twoSites([{ moments: 'second' }]),
    await twoSites([{ moments: 'none' }]),
  ]
  const lists = ({ moments }: typeof both) => moments.flatMap(({ first, second }) => [first, second])
  // The second site takes no larger step than its own, so the first keeps the rest of its first moment.
  t.deepEqual(lists(both), [0.25, 10, -0.25, 10])
  t.deepEqual(lists(second), [1, 10, -1, 10])
  t.deepEqual(lists(none), [1, 4, -1, 16])
  t.deepEqual(
    [both, second, none].map(({ sent }) => Math.floor(sent / 1000)),
    [3, 2, 1],
  )
})

test('a site of three times the weight moves a third as far', async t => {
  t.deepEqual((await twoSites([{ weight: () => 3 }])).values, [1.25, 1.25])
})

test('messages and windows stay within the limits of the network, also at the largest `length`', async t => {
  const [sizes, windows] = [[] as number[], [0]]
  const wrap = (transport: Transport, peer: number) =>
    peer > 0
      ? transport
      : deriveTransport(transport, {
          publish(topic, data) {
            sizes.push(data.length)
            windows[windows.length - 1]! += data.length
            if (new TextDecoder().decode(data.subarray(0, 100)).includes('wantsReceipt')) windows.push(0)
            return transport.publish(topic, data)
          },
        })
  const swarm = await swarmOf({ peers: 2, groups: [4e6], initial, wrap, factory: whole({ length: 64_270 }) })
  t.is(await swarm.exchange(), 'ok')
  t.true(isNear(swarm.hosts[1]!.values, 1.5))
  t.true(Math.max(...sizes) <= MAX_PUBLISH_BYTES)
  t.true(Math.max(...windows) <= MAX_PUBLISH_WINDOW_BYTES && Math.max(...windows) > MAX_PUBLISH_WINDOW_BYTES / 2)
  await swarm.stop()
})

test('a neighbour that hears nothing more delays the others once', async t => {
  let isDeaf = false
  const wrap = (transport: Transport, peer: number) =>
    deriveTransport(transport, {
      subscribe: (topic, validate) =>
        transport.subscribe(topic, (from, data) => (isDeaf && peer === 2 ? 'ignore' : validate(from, data))),
    })
  const swarm = await swarmOf({ peers: 3, wrap, factory: whole() })
  for (const peer of [0, 1]) await swarm.exchange(peer)
  isDeaf = true
  t.is(await swarm.exchange(0, 40_000), 'ok')
  t.is(await swarm.exchange(0, 10), 'ok')
  await swarm.stop()
})

test('a neighbour that publishes nonsense is counted, loses its link and does no harm', async t => {
  const swarm = await swarmOf({ peers: 2, initial, factory: whole() })
  await swarm.exchange()
  const before = swarm.hosts[1]!.values.slice()
  for (let i = 0; i < 100; i++)
    await swarm.peers[0]!.transport.publish(fragmentTopic('run', 'peer-000'), new Uint8Array(10))
  await swarm.clock.advance(10)
  t.deepEqual(swarm.totals(1).exchanges.failed, { invalid: 1 })
  t.deepEqual(swarm.hosts[1]!.values.slice(), before)
  await swarm.stop()
})

test('a flood of incomplete publications does not fill the log', async t => {
  const swarm = await swarmOf({ peers: 2, initial, factory: whole({ length: 100 }) })
  await swarm.exchange()
  const coded = { codec: 'int8', moments: 'none', length: 1000 } as const
  const header = { ...coded, shard: 'shard-0', start: 0, sequence: 1, readAt: swarm.clock.now(), degree: 1 }
  const bytes = publicationBytes(coded)
  const content = new Uint8Array(cutOf(bytes, 104).size)
  for (let id = 1; id < 100; id++) {
    const data = encodeFragment({ id, index: 0, bytes, header, content })
    await swarm.peers[0]!.transport.publish(fragmentTopic('run', 'peer-000'), data)
  }
  await swarm.clock.advance(10)
  t.deepEqual(swarm.totals(1).exchanges.failed, { broken: 3 })
  await swarm.stop()
})

test('shards that find no room are counted as refused, and do not fill the log', async t => {
  const swarm = await swarmOf({ peers: 2, groups: Array(8).fill(100), shards: 8, initial, factory: whole() })
  await swarm.exchange()
  // A trainer that is busy gives no values, so nothing can be mixed.
  const [host, busy] = [swarm.hosts[1]!, Promise.withResolvers<void>()]
  const snapshot = host.snapshot.bind(host)
  host.snapshot = (...range) => busy.promise.then(() => snapshot(...range))
  const coded = { codec: 'float32', moments: 'none', length: 100, start: 0, degree: 1 } as const
  const content = new Uint8Array(publicationBytes(coded))
  for (let id = 10; id < 110; id++) {
    const header = { ...coded, shard: `shard-${1 + (id % 7)}`, sequence: id, readAt: swarm.clock.now() }
    const data = encodeFragment({ id, index: 0, bytes: content.length, header, content })
    await swarm.peers[0]!.transport.publish(fragmentTopic('run', 'peer-000'), data)
  }
  await swarm.clock.advance(10)
  t.is(swarm.peers[1]!.averager.counters.dropped.busy, 96)
  t.is(swarm.events(1).filter(({ outcome }) => outcome === 'busy').length, 2)
  busy.resolve()
  await swarm.stop()
})

test('implausible values are refused, and the other neighbours are still mixed', async t => {
  const swarm = await swarmOf({ peers: 3, initial, factory: whole() })
  swarm.hosts[2]!.values.fill(1e6)
  t.is(await swarm.exchange(), 'ok')
  t.like(swarm.totals(0).exchanges, { ok: 1, failed: { invalid: 1 } })
  t.true(isNear(swarm.hosts[0]!.values, 4 / 3))
  await swarm.stop()
})

test('a neighbour that has restarted gets an answer from a peer that makes no steps', async t => {
  const built: Parameters<AveragerFactory>[0][] = []
  const swarm = await swarmOf({
    peers: 2,
    wrap: withReplaceableHandlers,
    factory: components => {
      built.push(components)
      return whole()(components)
    },
  })
  for (let i = 0; i < 3; i++) await swarm.exchange()
  await swarm.peers[1]!.averager.stop(AbortSignal.abort())
  const restarted = whole()(built[1]!)
  await restarted.start()
  void restarted.exchange('shard-0')
  await swarm.clock.advance(100)
  t.is(restarted.counters.served, 1)
  await restarted.stop(AbortSignal.abort())
  await swarm.stop()
})

test('nothing is mixed after stop', async t => {
  const swarm = await swarmOf({ peers: 2, factory: whole() })
  await swarm.exchange()
  const { host, averager } = swarm.peers[1]!
  await averager.stop(new AbortController().signal)
  const before = host.values.slice()
  swarm.hosts[0]!.values.fill(0)
  t.not(await swarm.exchange(0, 5000), 'ok')
  t.deepEqual(host.values.slice(), before)
  await swarm.stop()
})

test('options are checked', t => {
  t.throws(() => fragments({ length: 64_271 }), { code: 'SPECIFICATION_INVALID' })
  t.throws(() => fragments({ weight: 0 }), { message: 'Expected `weight` to be a number > 0 and <= 1, got 0' })
})
