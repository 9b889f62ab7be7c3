import { randomUUID } from 'node:crypto'
import test, { type ExecutionContext } from 'ava'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import type { SliceCall, SliceHost } from '../../../../src/core/model/shard-host.ts'
import { type Clock, systemClock } from '../../../../src/core/time/clock.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { SLICE_PROTOCOL, sliceMessages } from '../../../../src/exchange/slices/protocol.ts'
import { SliceGroup } from '../../../../src/exchange/slices/slice-group.ts'
import { SliceServer } from '../../../../src/exchange/slices/slice-server.ts'
import { type MemoryNetwork, memoryNetwork } from '../../../../src/network/memory.ts'
import type { Transport } from '../../../../src/network/transport.ts'
import { disturbedNetwork } from '../../../support/disturbed-network.ts'
import { turnClock } from '../../../support/turn-clock.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const LENGTH = 5000
const LAYERS = 2
const forever = new AbortController().signal

/** Multiplies by its index. */
class Multiplier implements SliceHost {
  readonly layouts = []
  readonly count = 3
  readonly layers = LAYERS
  readonly places = 2
  readonly activations = LENGTH
  readonly index: number
  readonly calls: SliceCall[] = []
  /** Before it has room for a micro-batch. */
  room = Promise.resolve()

  constructor(index: number) {
    this.index = index
  }

  connect(): void {}

  async pass(call: SliceCall, values: Float32Array, answer: Float32Array) {
    this.calls.push(call)
    if (call.pass === 'begin') await this.room
    else if (call.pass !== 'end') for (let i = 0; i < LENGTH; i++) answer[i] = this.index * values[i]!
  }
}

/** A peer with the text, `a`, and hosts of the slices 1 and 2, whose names end with them. */
async function group(
  t: ExecutionContext,
  names: readonly string[],
  clock: Clock = turnClock(),
  network: Pick<MemoryNetwork, 'transport' | 'kill'> = memoryNetwork(),
) {
  const events: TelemetryEvent[] = []
  const telemetry = { record: (event: TelemetryEvent) => events.push(event) }
  const reputation = new Reputation(clock)
  const shared = { clock, telemetry, reputation, parameters: { allocate: sharedFloats }, run: 'r' }
  const first = network.transport('a')
  await first.start()
  t.teardown(() => first.stop())
  const members = new Map<string, Multiplier>()
  for (const name of names) {
    const transport = network.transport(name)
    await transport.start()
    t.teardown(() => transport.stop())
    const slice = new Multiplier(Number(name.at(-1)))
    await new SliceServer({ ...shared, transport, slice }).start()
    await first.learn(name, transport.addresses())
    members.set(name, slice)
  }
  const hosts = (slice: number) => [...members].filter(([, { index }]) => index === slice).map(([name]) => name)
  const slice = { count: 3, layers: LAYERS, activations: LENGTH }
  const link = new SliceGroup({ ...shared, transport: first, slice, hosts })
  const values = sharedFloats(LENGTH).fill(1)
  const pass = async (call: SliceCall) => {
    const answer = sharedFloats(LENGTH)
    await link.pass(call, values, answer, forever)
    return answer
  }
  const begin = async (trains = true) => {
    const id = randomUUID()
    await pass({ id, pass: 'begin', trains })
    return id
  }
  return { network, first, members, events, values, pass, begin }
}

const allAre = (values: Float32Array, expected: number) => values.every(value => Math.abs(value - expected) < 0.01)

test('each layer gets the sum of the other slices, forward and backward', async t => {
  const { begin, pass, members } = await group(t, ['b1', 'c2'])
  const id = await begin()
  for (const layer of [0, 1]) t.true(allAre(await pass({ id, pass: 'forward', layer, trains: true }), 3))
  for (const layer of [1, 0]) t.true(allAre(await pass({ id, pass: 'backward', layer, loss: 2.5 }), 3))
  const { calls } = members.get('c2')!
  t.deepEqual(
    calls.map(call => `${call.pass} ${'layer' in call ? call.layer : ''}`),
    ['begin ', 'forward 0', 'forward 1', 'backward 1', 'backward 0'],
  )
  t.like(calls.at(-1), { loss: 2.5 })
  await t.throwsAsync(pass({ id, pass: 'backward', layer: 0, loss: 2.5 }), { code: 'PEER_UNREACHABLE' })
})

test('a peer that is lost without a word ends the micro-batch long before its deadline', async t => {
  const clock = virtualClock(100)
  const { begin, pass, members, events } = await group(t, ['b1', 'c2'], clock)
  const id = await begin()
  members.get('c2')!.pass = () => new Promise(() => {})
  const layer = t.throwsAsync(pass({ id, pass: 'forward', layer: 0, trains: true }), { code: 'PEER_UNREACHABLE' })
  await clock.advance(5000)
  t.deepEqual(events, [])
  members.delete('c2')
  await clock.advance(3000)
  await layer
  t.regex((events.at(-1) as { message: string }).message, /^c2 announces a slice, .* no longer in the run$/)
})

test('a peer that sleeps past a deadline blames no host of a slice', async t => {
  const clock = virtualClock(100)
  const { begin, pass, members, events } = await group(t, ['b1', 'c2'], clock)
  const id = await begin()
  const [first, last] = [members.get('b1')!, members.get('c2')!]
  last.pass = () => new Promise(() => {})
  const layer = t.throwsAsync(pass({ id, pass: 'forward', layer: 0, trains: true }), { code: 'PEER_UNREACHABLE' })
  await clock.advance(1500)
  clock.standStill(200_000)
  await clock.advance(2000)
  await layer
  first.room = new Promise(() => {})
  const next = t.throwsAsync(begin(), { code: 'PEER_UNREACHABLE' })
  await clock.advance(1500)
  clock.standStill(200_000)
  await clock.advance(2000)
  await next
  t.deepEqual(events, [])
})

test('a peer that dies ends the micro-batch for all, and the next one has another peer', async t => {
  const { begin, pass, network, members, events } = await group(t, ['b1', 'c2', 'd2'])
  const id = await begin()
  await pass({ id, pass: 'forward', layer: 0, trains: true })
  const dead = members.get('c2')!.calls.length > 0 ? 'c2' : 'd2'
  network.kill(dead)
  await t.throwsAsync(pass({ id, pass: 'forward', layer: 1, trains: true }), { code: 'PEER_UNREACHABLE' })
  const last = members.get('b1')!.calls
  while (last.at(-1)!.pass !== 'end') await systemClock.turn()
  t.like(events.at(-1), { type: 'warning', reason: 'part-failed' })
  const next = await begin(false)
  for (const layer of [0, 1]) t.true(allAre(await pass({ id: next, pass: 'forward', layer, trains: false }), 3))
})

test('a slice without a host is waited for, and named', async t => {
  const { begin, pass, members, events } = await group(t, ['b1', 'c2'])
  const last = members.get('c2')!
  members.delete('c2')
  const begun = begin()
  while (events.length === 0) await systemClock.turn()
  const [event] = events
  t.true(event!.type === 'warning' && event!.message.includes('Waiting for a host of slice-2:'))
  members.set('c2', last)
  t.true(allAre(await pass({ id: await begun, pass: 'forward', layer: 0, trains: true }), 3))
})

test('a micro-batch that is only measured waits for no host', async t => {
  const { pass } = await group(t, ['b1'])
  const id = randomUUID()
  await t.throwsAsync(pass({ id, pass: 'begin', trains: false }), { code: 'PEER_UNREACHABLE', message: /slice-2/ })
})

test('calls of another run or slice are refused', async t => {
  const { first, members } = await group(t, ['b1', 'c2'])
  for (const changes of [{ run: 'other' }, { slice: 2 }]) {
    const channel = await first.open('b1', SLICE_PROTOCOL.id, forever)
    await sliceMessages.send(channel, { type: 'begin', run: 'r', slice: 1, trains: true, ...changes }, forever)
    t.like(await sliceMessages.receive(channel, ['refused'], forever), { reason: 'mismatch' })
  }
  t.is(members.get('b1')!.calls.length, 0)
})

test('values that are not finite end the training: no other peer is at fault', async t => {
  const { begin, pass, members, events, values } = await group(t, ['b1', 'c2'])
  const id = await begin()
  await pass({ id, pass: 'forward', layer: 0, trains: true })
  values[7] = NaN
  await t.throwsAsync(pass({ id, pass: 'forward', layer: 1, trains: true }), { code: 'VALUES_INVALID' })
  const { calls } = members.get('c2')!
  while (calls.at(-1)!.pass !== 'end') await systemClock.turn()
  t.false(events.some(({ type }) => type === 'warning'))
})

test('a slice is asked for room when the one before has some, so that no two micro-batches wait for each other', async t => {
  const { begin, members } = await group(t, ['b1', 'c2'])
  const { promise, resolve } = Promise.withResolvers<void>()
  const [first, second] = [members.get('b1')!, members.get('c2')!]
  first.room = promise
  const begun = begin()
  while (first.calls.length === 0) await systemClock.turn()
  for (let turn = 0; turn < 100; turn++) await systemClock.turn()
  t.is(second.calls.length, 0)
  resolve()
  await begun
  t.is(second.calls.length, 1)
})

test('a caller that keeps all places for long leaves one to the next caller, and no more than that', async t => {
  const clock = virtualClock()
  const { network, first, members } = await group(t, ['b1'], clock)
  const other = network.transport('x')
  await other.start()
  t.teardown(() => other.stop())
  await other.learn('b1', ['/memory/b1'])
  const begun: string[] = []
  const ask = async (transport: Transport, name: string) => {
    const channel = await transport.open('b1', SLICE_PROTOCOL.id, forever)
    await sliceMessages.send(channel, { type: 'begin', run: 'r', slice: 1, trains: true }, forever)
    await sliceMessages.receive(channel, ['ready'], forever)
    begun.push(name)
    await sliceMessages.receive(channel, ['refused'], forever)
  }
  for (const [transport, name] of [
    [first, 'a1'],
    [first, 'a2'],
    [first, 'a3'],
    [other, 'x1'],
    [other, 'x2'],
  ] as const) {
    void ask(transport, name).catch(() => begun.push(`${name} ends`))
    await clock.advance(0)
  }
  await clock.advance(20_000)
  t.deepEqual(begun, ['a1', 'a2'])
  await clock.advance(15_000)
  t.deepEqual(begun, ['a1', 'a2', 'a1 ends', 'x1'])
  await clock.advance(20_000)
  t.deepEqual(begun, ['a1', 'a2', 'a1 ends', 'x1'])
  t.is(members.get('b1')!.calls.filter(({ pass }) => pass === 'begin').length, 3)
})

test('a host with a round trip of 5 ms or more is named once, and not one that is near and often busy', async t => {
  const { time, links, network } = disturbedNetwork({ kind: 'uniform', latency: 2.25 })
  links.slow('c2', { latency: 0.5, limit: Infinity }, Infinity)
  const { begin, pass, members, events } = await time.run(group(t, ['b1', 'c2'], time, network))
  const warningsAfter = async (calls: number) => {
    for (let i = 0; i < calls; i++) {
      members.get('b1')!.room = time.sleep(i === 5 ? 0 : 100)
      await pass({ id: await begin(), pass: 'end' })
    }
    return events.filter(({ type }) => type === 'warning')
  }
  t.deepEqual(await time.run(warningsAfter(15)), [])
  const message =
    'c2 has a round trip of 6 ms, and each micro-batch waits for that 4 times: slices need a local network (see `murmur plan`)'
  t.deepEqual(await time.run(warningsAfter(20)), [{ type: 'warning', reason: 'form', message }])
})

test('links that become very slow fail no micro-batch', async t => {
  const { time, links, network } = disturbedNetwork({ kind: 'uniform', latency: 1 })
  const { begin, pass, events } = await time.run(group(t, ['b1', 'c2'], time, network))
  const microBatch = async () => {
    const id = await begin(false)
    await pass({ id, pass: 'forward', layer: 0, trains: false })
    return await pass({ id, pass: 'forward', layer: 1, trains: false })
  }
  for (let i = 0; i < 10; i++) await time.run(microBatch())
  links.slow('c2', { latency: 1500, limit: 2.5 }, Infinity)
  t.true(allAre(await time.run(microBatch()), 3))
  t.false(events.some(({ type }) => type === 'warning'))
})
