import { randomUUID } from 'node:crypto'
import test from 'ava'
import type { Trainer } from '../../../../../src/compute/trainer/trainer.ts'
import { silentTelemetry, type TelemetryEvent } from '../../../../../src/core/events/telemetry.ts'
import { type Random, random } from '../../../../../src/core/math/random.ts'
import { Reputation } from '../../../../../src/core/mesh/reputation.ts'
import { type Clock, systemClock } from '../../../../../src/core/time/clock.ts'
import { sharedFloats } from '../../../../../src/core/vectors/parameters.ts'
import { NextStage } from '../../../../../src/exchange/pipeline/next-stage.ts'
import { STAGE_PROTOCOL } from '../../../../../src/exchange/pipeline/protocol.ts'
import type { Membership } from '../../../../../src/network/membership/membership.ts'
import { memoryNetwork } from '../../../../../src/network/memory.ts'
import { ShardHosting } from '../../../../../src/peer/shards/hosting/shard-hosting.ts'
import { virtualClock } from '../../../../support/virtual-clock.ts'

/** Of the second of three stages, at peer `b`. */
function secondStage(membership: object, events: TelemetryEvent[] = [], clock: Clock = systemClock) {
  const network = memoryNetwork()
  const transport = network.transport('b')
  const stage = { index: 1, count: 3, activations: 1, places: 1, layouts: [], connect() {}, pass: async () => 1 }
  const part = ShardHosting.of({
    transport,
    clock,
    reputation: new Reputation(clock),
    telemetry: { record: event => void events.push(event) },
    membership: { peers: () => [], hosts: () => [], ...membership } as unknown as Membership,
    trainer: { stage, allocate: sharedFloats } as unknown as Trainer,
    run: 'r',
    specification: { activations: 'int8', staleness: 1 },
  })!
  return { network, transport, part }
}

test('the learning rate of a later stage follows the peers with text, and no single one of them', t => {
  const steps = [100, 102, Number.MAX_SAFE_INTEGER]
  const peers = steps.map(step => ({ step, state: 'training', shards: ['stage-0'] }))
  t.is(secondStage({ peers: () => peers }).part.step, 102)
})

test('a later stage does not take the first finished peer that it hears for all peers with text', async t => {
  const clock = virtualClock()
  const peers = [{ state: 'lingering', shards: ['stage-0'] }]
  const { part } = secondStage({ peers: () => peers }, [], clock)
  void part.hearMembers(1, new AbortController().signal)
  await clock.advance(1000)
  t.false(part.isOver())
  peers.push({ state: 'training', shards: ['stage-0'] })
  await clock.advance(1000)
  t.false(part.isOver())
  peers[1]!.state = 'lingering'
  t.true(part.isOver())
})

test('after the run, a later stage stays beyond its linger while a site still calls it', async t => {
  const clock = virtualClock()
  const { network, transport, part } = secondStage({ peers: () => [{ shards: ['stage-0'] }] }, [], clock)
  const caller = network.transport('a')
  for (const each of [caller, transport]) {
    await each.start()
    t.teardown(() => each.stop())
  }
  const { signal } = new AbortController()
  await part.start()
  await caller.learn('b', transport.addresses())
  const channel = await caller.open('b', STAGE_PROTOCOL.id, signal)
  const left = part.serveOut(2000, signal).then(() => clock.now())
  await clock.advance(5000)
  channel.abort(new Error('done'))
  await clock.advance(5000)
  t.is(await left, 7000)
})

test('a peer tells observers of the calls that it makes, and not of those that it answers; it records the last ones when it stops', async t => {
  const events: TelemetryEvent[] = []
  const { network, transport, part } = secondStage({ reportCalls: () => t.fail() }, events)
  const caller = network.transport('a')
  for (const each of [caller, transport]) {
    await each.start()
    t.teardown(() => each.stop())
  }
  const { signal } = new AbortController()
  await caller.dial('/memory/b', signal)
  await part.start()
  const reputation = new Reputation(systemClock)
  const components = { transport: caller, clock: systemClock, telemetry: silentTelemetry, reputation, run: 'r' }
  const next = new NextStage({ ...components, stage: { index: 0, count: 3, activations: 1 }, hosts: () => ['b'] })
  const values = sharedFloats(1)
  const passed = next.pass({ id: randomUUID(), trains: false }, values, values, signal)
  await t.throwsAsync(passed, { message: /did not return/ })
  part.stop()
  while (events.length === 0) await systemClock.turn()
  t.like(events[0], { type: 'calls', role: 'responder' })
})

test('a peer without text says once when nobody with text is left', async t => {
  const clock = virtualClock()
  const events: TelemetryEvent[] = []
  let hosts = ['a']
  const { part } = secondStage({ hosts: () => hosts }, events, clock)
  const over = new AbortController()
  const watching = part.watchText(10, over.signal)
  await clock.advance(20_000)
  t.deepEqual(events, [])
  hosts = []
  await clock.advance(60_000)
  const message = 'Waiting for a host of stage-0: start more peers, with --host stage-0'
  t.deepEqual(events, [{ type: 'warning', reason: 'part-missing', message }])
  over.abort()
  await watching.catch(() => {})
})

test('a peer does not move to a stage whose host is just joining, unless that host never arrives', async t => {
  const clock = virtualClock()
  const hosts = (shard: string) => (shard === 'stage-1' ? ['c'] : [])
  const peers = () => [{ peer: 'd', state: 'joining', shards: ['stage-2'] }]
  const { part } = secondStage({ hosts, peers }, [], clock)
  const watching = part.watchOthers(() => true, { next: () => 0 } as Random, 1, new AbortController().signal)
  await clock.advance(100_000)
  t.is(part.movesTo, undefined)
  await clock.advance(3_600_000)
  await watching
  t.is(part.movesTo, 2)
})

for (const hasRoom of [true, false]) {
  test(`a peer ${hasRoom ? 'moves to a stage without hosts' : 'stays where it is without memory for another stage'}`, async t => {
    const clock = virtualClock()
    const hosts = (shard: string) => (shard === 'stage-1' ? ['c'] : [])
    const { part } = secondStage({ hosts }, [], clock)
    const over = new AbortController()
    const watching = part.watchOthers(index => index !== 2 || hasRoom, random('b'), 1, over.signal)
    await clock.advance(3_600_000)
    over.abort()
    await watching.catch(() => {})
    t.is(part.movesTo, hasRoom ? 2 : undefined)
  })
}
