import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { deriveTransport } from '../../../../src/network/derived-transport.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import type { Channel, ChannelHandler, Transport } from '../../../../src/network/transport.ts'
import { fetchState } from '../../../../src/peer/transfer/fetch-state.ts'
import { serveState } from '../../../../src/peer/transfer/serve-state.ts'
import { STATE_PROTOCOL, shardDigest, stateMessages } from '../../../../src/peer/transfer/state-protocol.ts'
import { deriveChannel } from '../../../support/derive-channel.ts'
import { faultyTransport } from '../../../support/faulty-transport.ts'
import { LocalHost } from '../../../support/local-host.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const layout = layoutParameters(
  Array.from({ length: 4 }, (_, i) => ({ name: `t${i}`, shape: [30_000], part: `blocks-${i}` })),
  4,
)
const signal = new AbortController().signal

/** Sources s0, s1... that hold different parameters, and a joiner that knows them. */
async function swarm(
  sources: number,
  wrap: (transport: Transport, source: number) => Transport = t => t,
  ready: (source: number) => boolean = () => true,
) {
  const network = memoryNetwork()
  const clock = virtualClock()
  const hosts: LocalHost[] = []
  const ids = Array.from({ length: sources }, (_, i) => `s${i}`)
  for (const [i, id] of ids.entries()) {
    const transport = wrap(network.transport(id), i)
    await transport.start()
    const stream = random(id)
    const host = new LocalHost(
      Float32Array.from({ length: layout.length }, () => stream.normal()),
      stream,
    )
    host.step = 100 + i
    hosts.push(host)
    const progress = () => ({ tokens: host.step * 10, counts: { [id]: host.step * 10, gone: 7 } })
    const reputation = new Reputation(clock)
    const serving = { transport, parameters: host, layout, run: 'run', clock, reputation, progress }
    await serveState({ ...serving, ready: () => ready(i) })
  }
  const joiner = async (id: string, options: { run?: string; candidates?: () => readonly string[] } = {}) => {
    const transport = network.transport(id)
    await transport.start()
    for (const source of [...ids, 'rogue']) await transport.learn(source, [`/memory/${source}`])
    const into = sharedFloats(layout.length)
    const fetching = fetchState(
      { transport, candidates: options.candidates ?? (() => ids), layout, run: options.run ?? 'run', clock },
      into,
      signal,
    )
    fetching.catch(() => {})
    return { fetching, into, transport }
  }
  return { network, clock, hosts, joiner }
}

test('a joiner gets the parameters, bit for bit', async t => {
  const { hosts, joiner } = await swarm(1)
  const { fetching, into } = await joiner('j')
  const counts = { s0: 1000, gone: 7 }
  t.deepEqual(await fetching, { step: 100, tokens: 1000, counts, sources: ['s0'], missing: [], failures: [] })
  t.deepEqual(into.slice(), hosts[0]!.initial)
})

test('a source that is still joining itself is skipped', async t => {
  const { hosts, joiner } = await swarm(2, undefined, source => source === 1)
  const { fetching, into } = await joiner('j')
  t.deepEqual((await fetching).sources, ['s1'])
  t.deepEqual(into.slice(), hosts[1]!.initial)
})

for (let operation = 0; operation < 9; operation++) {
  for (const when of ['before', 'after'] as const) {
    test(`a source that dies ${when} operation ${operation}: the rest comes from another`, async t => {
      let kill = () => {}
      const { network, clock, hosts, joiner } = await swarm(2, (transport, source) =>
        source > 0
          ? transport
          : faultyTransport(transport, crossing => {
              if (crossing.operation !== operation || crossing.when !== when) return false
              kill()
              return true
            }),
      )
      kill = () => network.kill('s0')
      const { fetching, into } = await joiner('j')
      await clock.advance(3000)
      const state = await fetching
      t.is(state.sources.at(-1), 's1')
      t.is(state.step, 101)
      // Operations: ask, manifest, then a request and its values for each shard.
      const kept = Math.max(0, Math.floor((operation - 2 + (when === 'after' ? 1 : 0)) / 2))
      for (const [k, shard] of layout.shards.entries()) {
        const got = into.slice(shard.offset, shard.offset + shard.length)
        const from = (host: LocalHost) => host.initial.slice(shard.offset, shard.offset + shard.length)
        const first = Buffer.compare(Buffer.from(got.buffer), Buffer.from(from(hosts[0]!).buffer)) === 0
        // The last shard before the death may have arrived in full or been lost with the stream.
        if (first) t.true(k < kept, `shard ${k}`)
        else t.deepEqual(got, from(hosts[1]!))
      }
    })
  }
}

test('shards that were verified are not fetched again', async t => {
  let sent = 0
  const { network, clock, joiner } = await swarm(2, (transport, source) =>
    faultyTransport(transport, ({ kind, operation, when }) => {
      if (kind === 'sendBulk' && when === 'before') sent += 1
      if (source === 0 && operation === 6 && when === 'before') {
        network.kill('s0') // two shards are there, the third was asked for
        return true
      }
      return false
    }),
  )
  const { fetching } = await joiner('j')
  await clock.advance(3000)
  t.deepEqual((await fetching).sources, ['s0', 's1'])
  t.is(sent, 4)
})

test('a joiner whose only source is gone waits for others to be found', async t => {
  const { clock, joiner } = await swarm(1)
  let known = ['rogue']
  const { fetching } = await joiner('j', { candidates: () => known })
  await clock.advance(20_000)
  known = ['rogue', 's0']
  await clock.advance(2000)
  t.deepEqual((await fetching).sources, ['s0'])
})

const say = (content: unknown) => new TextEncoder().encode(JSON.stringify(content))
const manifest = (change: object = {}) =>
  say({
    type: 'manifest',
    step: 1,
    tokens: 1,
    shards: layout.shards.map(({ name, length }) => ({ name, length, sha256: '0'.repeat(64), ...change })),
  })
const rogues: Record<string, ChannelHandler> = {
  'says garbage': channel => channel.send(new Uint8Array([1, 2, 3]), signal),
  'claims other lengths': channel => channel.send(manifest({ length: 3 }), signal),
  'ends in the middle': async channel => {
    await channel.send(manifest(), signal)
    await channel.sendBulk([new Uint8Array(1000)], signal)
  },
  'sends other values than it announced': async channel => {
    await channel.send(manifest(), signal)
    for (let i = 0; i < 2; i++) await channel.receive(signal)
    await channel.sendBulk([new Uint8Array(120_000)], signal)
  },
  'sends NaN': async channel => {
    await channel.send(manifest(), signal)
    for (let i = 0; i < 2; i++) await channel.receive(signal)
    await channel.sendBulk([new Uint8Array(120_000).fill(0xff)], signal)
  },
}

for (const [what, handler] of Object.entries(rogues)) {
  test(`a source that ${what} is dropped with a reason`, async t => {
    const { network, hosts, joiner } = await swarm(1)
    const rogue = network.transport('rogue')
    await rogue.start()
    await rogue.handle(STATE_PROTOCOL.id, handler)
    const { fetching, into } = await joiner('j', { candidates: () => ['rogue', 's0'] })
    const { sources, failures } = await fetching
    t.deepEqual(sources, ['s0'])
    t.is(failures.length, 1)
    t.is(failures[0]!.peer, 'rogue')
    t.deepEqual(into.slice(), hosts[0]!.initial)
  })
}

test('joiners that take the places and want nothing keep no other one out', async t => {
  const { network, clock, hosts, joiner } = await swarm(1)
  const shards = layout.shards.map(shard => ({ name: shard.name, layout: shardDigest(layout, shard) }))
  const hold = async (id: string) => {
    const transport = network.transport(id)
    await transport.start()
    await transport.learn('s0', ['/memory/s0'])
    for (;;) {
      const channel = await transport.open('s0', STATE_PROTOCOL.id, signal)
      await stateMessages.send(channel, { type: 'ask', run: 'run', shards }, signal)
      while (await channel.receive(signal).catch(() => false));
      await clock.sleep(100)
    }
  }
  for (let i = 0; i < 5; i++) hold(`liar ${i}`).catch(() => {}) // until the network ends
  await clock.advance(1000)
  const { fetching, into } = await joiner('j')
  let isDone = false
  fetching.then(() => {
    isDone = true
  })
  await clock.advance(20_000)
  t.true(isDone)
  t.deepEqual(into.slice(), hosts[0]!.initial)
})

/** Asks for the parameters as a slow phone does, whose first `want` is 12 s late. */
async function slowJoiner(
  { network, clock }: Awaited<ReturnType<typeof swarm>>,
  id: string,
): Promise<() => Promise<void>> {
  const own = network.transport(id)
  await own.start()
  await own.learn('s0', ['/memory/s0'])
  const slow = (channel: Channel): Channel => {
    let sent = 0
    return deriveChannel(channel, {
      async send(message, signal) {
        if (sent++ === 1) await clock.sleep(12_000)
        await channel.send(message, signal)
      },
    })
  }
  const transport = deriveTransport(own, { open: async (...stream) => slow(await own.open(...stream)) })
  const components = { transport, candidates: () => ['s0'], layout, run: 'run', clock }
  return async () => void (await fetchState(components, sharedFloats(layout.length), signal))
}

for (const punctual of [0, 1]) {
  test(`three joiners that are late get the parameters within a minute, beside ${punctual} punctual ones`, async t => {
    const stage = await swarm(1)
    let done = 0
    for (const id of ['a', 'b', 'c']) void (await slowJoiner(stage, id))().then(() => done++)
    await stage.clock.advance(1000)
    if (punctual) void (await stage.joiner('j')).fetching.then(() => done++)
    await stage.clock.advance(59_000)
    t.is(done, 3 + punctual)
  })
}

test('a joiner waits a minute for a peer that is still starting', async t => {
  const { network, clock, joiner } = await swarm(0)
  const late = network.transport('rogue')
  await late.start()
  const patient = await joiner('patient', { candidates: () => ['rogue'] })
  await clock.advance(30_000)
  const stream = random('late')
  const host = new LocalHost(
    Float32Array.from({ length: layout.length }, () => stream.normal()),
    stream,
  )
  const progress = () => ({ step: 7, tokens: 70 })
  const serving = {
    transport: late,
    parameters: host,
    layout,
    run: 'run',
    clock,
    progress,
    reputation: new Reputation(clock),
    ready: () => true,
  }
  await serveState(serving)
  await clock.advance(2000)
  t.deepEqual(await patient.fetching, {
    step: 0,
    tokens: 70,
    counts: {},
    sources: ['rogue'],
    missing: [],
    failures: [],
  })
  t.deepEqual(patient.into.slice(), host.initial)
})

test('a joiner gives up a peer that never serves its state', async t => {
  const { network, clock, joiner } = await swarm(0)
  await network.transport('rogue').start()
  const { fetching } = await joiner('j', { candidates: () => ['rogue'] })
  await clock.advance(70_000)
  await t.throwsAsync(fetching, { code: 'STATE_UNAVAILABLE', message: /does not support/ })
})

test('no source, another run, or NaN everywhere: STATE_UNAVAILABLE', async t => {
  const { clock, hosts, joiner } = await swarm(1)
  const nobody = await joiner('a', { candidates: () => [] })
  const other = await joiner('b', { run: 'other' })
  await clock.advance(10_000)
  await t.throwsAsync(nobody.fetching, { code: 'STATE_UNAVAILABLE' })
  await t.throwsAsync(other.fetching, { code: 'STATE_UNAVAILABLE', message: /refused: mismatch/ })
  hosts[0]!.values[5] = Number.NaN
  const sick = await joiner('c')
  await clock.advance(10_000)
  await t.throwsAsync(sick.fetching, { code: 'STATE_UNAVAILABLE', message: /refused: not-finite/ })
})

test('many joiners are served a few at a time, from one copy while they overlap', async t => {
  const { clock, hosts, joiner } = await swarm(1)
  const { length } = hosts[0]!.values
  let copied = 0
  const snapshot = hosts[0]!.snapshot.bind(hosts[0])
  hosts[0]!.snapshot = (offset, into) => {
    copied += into.length / length
    return snapshot(offset, into)
  }
  const joiners = await Promise.all(Array.from({ length: 6 }, (_, i) => joiner(`j${i}`)))
  for (let i = 0; i < 20; i++) await clock.advance(1000)
  for (const { fetching, into } of joiners) {
    t.deepEqual((await fetching).sources, ['s0'])
    t.deepEqual(into.slice(), hosts[0]!.initial)
  }
  t.true(copied <= 3, `${copied} copies for 6 joiners`)
})

test('peers with different layouts elsewhere exchange the shards that they share', async t => {
  const network = memoryNetwork()
  const clock = virtualClock()
  const tensor = (part: string, length = 50) => ({ name: `${part}.w`, shape: [length], part })
  const peerWith = async (id: string, parts: readonly ReturnType<typeof tensor>[]) => {
    const transport = network.transport(id)
    await transport.start()
    const own = layoutParameters(parts, parts.length)
    const values = Float32Array.from({ length: own.length }, (_, i) => i + id.charCodeAt(0))
    const progress = () => ({ step: 1, tokens: 1 })
    const host = new LocalHost(values, random(id))
    const serving = { transport, parameters: host, layout: own, run: 'run', clock, progress }
    await serveState({ ...serving, reputation: new Reputation(clock), ready: () => true })
    return (name: string) => {
      const shard = own.shards.find(each => each.name === name)!
      return values.slice(shard.offset, shard.offset + shard.length)
    }
  }
  const a = await peerWith('a', [tensor('expert-0'), tensor('trunk')])
  const b = await peerWith('b', [tensor('trunk', 49), tensor('expert-1')])
  const transport = network.transport('j')
  await transport.start()
  for (const source of ['a', 'b']) await transport.learn(source, [`/memory/${source}`])

  const all = layoutParameters([tensor('trunk'), tensor('expert-1'), tensor('expert-2')], 3)
  const layout = { ...all, shards: all.shards.slice(0, 2) }
  const into = sharedFloats(layout.length).fill(-1)
  const candidates = () => ['b', 'a']
  const { sources } = await fetchState({ transport, candidates, layout, run: 'run', clock }, into, signal)
  t.deepEqual(sources, ['b', 'a'], "b's trunk has another shape")
  t.deepEqual(into.slice(), Float32Array.from([...a('trunk'), ...b('expert-1'), ...new Array(50).fill(-1)]))
})

test('the digest of a shard names its tensors and shapes, not where it lies', t => {
  const specs = [
    { name: 'a', shape: [2, 3], part: 'part-0' },
    { name: 'b', shape: [4], part: 'part-1' },
    { name: 'c', shape: [5], part: 'part-1' },
  ] as const
  const [a, b, c] = specs
  const digestOf = (name: string, ...given: (typeof specs)[number][]) => {
    const own = layoutParameters(given, 2)
    return shardDigest(own, own.shards.find(shard => shard.name === name)!)
  }
  const digest = digestOf('part-1', a, b, c)
  t.is(digestOf('part-1', b, c, a), digest)
  t.not(digestOf('part-0', a, b, c), digest)
  t.not(digestOf('part-1', a, c, b), digest)
  t.not(digestOf('part-1', a, b, { ...c, shape: [6] as never }), digest)
  t.not(digestOf('part-1', a, b, { ...c, name: 'd' as never }), digest)
})
