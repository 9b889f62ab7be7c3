import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import test, { type ExecutionContext } from 'ava'
import { MurmurError } from '../../../../src/core/errors.ts'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import type { StageCall, StageHost, StageLink } from '../../../../src/core/model/shard-host.ts'
import { type Clock, systemClock } from '../../../../src/core/time/clock.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { MOST_CALLS } from '../../../../src/exchange/calls/protocol.ts'
import { sendValues } from '../../../../src/exchange/compression/streaming.ts'
import { NextStage } from '../../../../src/exchange/pipeline/next-stage.ts'
import { STAGE_CODECS, STAGE_PROTOCOL, stageMessages } from '../../../../src/exchange/pipeline/protocol.ts'
import { StageServer } from '../../../../src/exchange/pipeline/stage-server.ts'
import { type MemoryNetwork, memoryNetwork } from '../../../../src/network/memory.ts'
import { sendMessage } from '../../../../src/network/messages.ts'
import type { Transport } from '../../../../src/network/transport.ts'
import { disturbedNetwork } from '../../../support/disturbed-network.ts'
import { turnClock } from '../../../support/turn-clock.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const LENGTH = 5000
/** Of the first stages; 1 for all others. */
const WEIGHTS = [2, 3, 5]
const forever = new AbortController().signal

/** y = w x; the end of the way, for a loss of half the sum of squares, returns what it gets. */
class Multiplier implements StageHost {
  readonly layouts = []
  readonly index: number
  readonly count: number
  readonly activations = LENGTH
  readonly places = 4
  readonly calls: StageCall[] = []
  next: StageLink | undefined
  hold: Promise<void> | undefined
  /** Whether it calls the values of every micro-batch invalid. */
  doubts = false

  constructor(index: number, count: number) {
    this.index = index
    this.count = count
  }

  connect(next: StageLink): void {
    this.next = next
  }

  async pass(call: StageCall, x: Float32Array, dx: Float32Array<SharedArrayBuffer>, signal: AbortSignal) {
    this.calls.push(call)
    await this.hold
    if (this.doubts) throw new MurmurError({ code: 'VALUES_INVALID', message: 'not finite' })
    if (this.index === 0) {
      dx.set(x)
      return 1.5
    }
    const w = WEIGHTS[this.index] ?? 1
    const loss = await this.next!.pass(call, sharedFloats(LENGTH).map(fillWith(x, w)) as never, dx, signal)
    for (let i = 0; i < LENGTH; i++) dx[i]! *= w
    return loss
  }
}

const fillWith = (x: Float32Array, w: number) => (_: number, i: number) => x[i]! * w

interface Peer {
  id: string
  stage: Multiplier
  transport: Transport
  events: TelemetryEvent[]
}

/** Hosts of three or more stages, by name: `a` and `a2` host the first one, `b` the second. */
async function pipeline(
  t: ExecutionContext,
  names: readonly string[],
  clock: Clock = turnClock(),
  network: Pick<MemoryNetwork, 'transport' | 'kill'> = memoryNetwork(),
) {
  const peers = new Map<string, Peer>()
  const count = new Set(names.map(([letter]) => letter)).size
  const hosts = (stage: number) => [...peers.values()].filter(peer => peer.stage.index === stage).map(({ id }) => id)
  for (const id of names) {
    const transport = network.transport(id)
    await transport.start()
    t.teardown(() => transport.stop())
    const stage = new Multiplier('abcdef'.indexOf(id[0]!), count)
    const events: TelemetryEvent[] = []
    const telemetry = { record: (event: TelemetryEvent) => events.push(event) }
    const components = { transport, clock, telemetry, reputation: new Reputation(clock), stage, run: 'r' }
    const next = new NextStage({ ...components, hosts })
    stage.connect(next)
    await new StageServer({ ...components, next, parameters: { allocate: sharedFloats } }).start()
    peers.set(id, { id, stage, transport, events })
  }
  for (const { transport } of peers.values())
    for (const other of peers.values())
      if (other.transport !== transport) await transport.learn(other.id, other.transport.addresses())
  return { network, peers, of: (id: string) => peers.get(id)! }
}

async function send({ stage }: Peer, trains = true) {
  const gradient = sharedFloats(LENGTH)
  const loss = await stage.next!.pass({ id: randomUUID(), trains }, sharedFloats(LENGTH).fill(1), gradient, forever)
  return { loss, gradient }
}

const warningsOf = ({ events }: Peer) => events.flatMap(event => (event.type === 'warning' ? event.message : []))

/** A peer that claims the stage of another one, and is called before all others. */
async function impostor(
  t: ExecutionContext,
  { network, peers, of }: Awaited<ReturnType<typeof pipeline>>,
  host: 'b' | 'c' = 'b',
) {
  const id = `${host}-liar`
  const liar = network.transport(id)
  await liar.start()
  t.teardown(() => liar.stop())
  for (const { transport } of peers.values()) await transport.learn(id, liar.addresses())
  const all = [[id, { ...of(host), id }] as const, ...peers]
  peers.clear()
  for (const [id, peer] of all) peers.set(id, peer)
  return liar
}

const EXPECTED = (3 * 5) ** 2

test('activations pass through all stages and back to their owner, and the gradient returns', async t => {
  const { of } = await pipeline(t, ['a', 'a2', 'b', 'c'])
  const { loss, gradient } = await send(of('a'))
  t.is(loss, 1.5)
  t.true(gradient.every(value => Math.abs(value - EXPECTED) < 1))
  t.is(of('a').stage.calls.length, 1)
  t.is(of('a2').stage.calls.length, 0)
  const measured = await send(of('a2'), false)
  t.is(measured.loss, 1.5)
  t.true(
    measured.gradient.every(value => value === 0),
    'no gradient travels',
  )
})

test('a micro-batch of another length never reaches a stage of fixed length', async t => {
  const { of } = await pipeline(t, ['a', 'b', 'c'])
  const short = sharedFloats(LENGTH - 1)
  await t.throwsAsync(of('a').stage.next!.pass({ id: randomUUID(), trains: false }, short, short, forever), {
    message: /mismatch/,
  })
  t.is(of('b').stage.calls.length, 0)
})

test('a peer that dies in mid-batch costs one call more, and the stage before it notices nothing', async t => {
  const { network, of } = await pipeline(t, ['a', 'b', 'c', 'c2'])
  network.kill('c', 3000) // while it receives
  const { gradient } = await send(of('a'))
  t.true(gradient.every(value => Math.abs(value - EXPECTED) < 1))
  t.is(of('b').stage.calls.length, 1)
  t.is(of('c2').stage.calls.length, 1)
  t.deepEqual(warningsOf(of('a')), [])
})

test('calls go to the fast host, to another while its link is slow, and back when it has recovered', async t => {
  const { time, links, network } = disturbedNetwork({ kind: 'uniform', latency: 5 })
  const { of } = await time.run(pipeline(t, ['a', 'b', 'b2'], time, network))
  const { calls } = of('b2').stage
  /** Of 20 calls, after 80 in which the caller can learn. */
  const callsWith = async (latency: number) => {
    links.slow('b2', { latency, limit: Infinity }, Infinity)
    for (let i = 0; i < 80; i++) await send(of('a'))
    const before = calls.length
    for (let i = 0; i < 20; i++) await send(of('a'))
    return calls.length - before
  }
  links.slow('b', { latency: 5, limit: Infinity }, Infinity)
  t.true((await time.run(callsWith(0))) >= 19, 'fast')
  t.true((await time.run(callsWith(15))) <= 1, 'slow')
  t.true((await time.run(callsWith(0))) >= 19, 'recovered')
})

test('a stage without a host is waited for, and named', async t => {
  const { of, peers } = await pipeline(t, ['a', 'b', 'c'])
  const last = of('c')
  peers.delete('c')
  const sent = send(of('a'))
  while (of('a').events.length === 0) await systemClock.turn()
  const [event] = of('a').events
  t.true(event!.type === 'warning' && event!.message.includes('Waiting for a host of stage-2:'))
  peers.set('c', last)
  t.is((await sent).loss, 1.5)
})

test('a peer that claims a stage and does not serve it is named once, and its work goes to another', async t => {
  const { network, of, peers } = await pipeline(t, ['a', 'b', 'c'])
  await impostor(t, { network, of, peers })
  for (let i = 0; i < 3; i++) t.is((await send(of('a'))).loss, 1.5)
  const warnings = warningsOf(of('a'))
  t.is(warnings.length, 1)
  t.regex(warnings[0]!, /^b-liar announces stage-1, but did not finish a micro-batch: /)
})

for (const { lie, loss = 0, byte = 0, reason } of [
  { lie: 'with infinities', byte: 0x7f, reason: /finite/ },
  { lie: 'with a loss beyond all numbers', loss: 1e308, reason: /loss/ },
  { lie: 'without passing the micro-batch on', reason: /did not return/ },
]) {
  test(`a peer that answers ${lie} does no more than waste a call`, async t => {
    const { network, of, peers } = await pipeline(t, ['a', 'b', 'c'])
    const liar = await impostor(t, { network, of, peers })
    await liar.handle(STAGE_PROTOCOL.id, async (channel, signal) => {
      await stageMessages.receive(channel, ['pass'], signal)
      for await (const _ of channel.receiveBulk(STAGE_CODECS.int8.activations.encodedLength(LENGTH), signal));
      await sendMessage(channel, { type: 'passed', loss }, signal)
      await channel.sendBulk([new Uint8Array(STAGE_CODECS.int8.gradients.encodedLength(LENGTH)).fill(byte)], signal)
    })
    t.is((await send(of('a'))).loss, 1.5)
    const [message] = warningsOf(of('a'))
    t.regex(message!, /b-liar/)
    t.regex(message!, reason)
  })
}

test('a loss that is not finite at several attempts ends the training, and one host alone cannot', async t => {
  const { of } = await pipeline(t, ['a', 'b', 'b2', 'c'])
  const diverged = new MurmurError({ code: 'VALUES_INVALID', message: 'not finite' })
  let failures = 1
  const head = of('a').stage
  const { pass } = head
  head.pass = async (...call) => {
    if (failures-- > 0) throw diverged
    return await pass.apply(head, call)
  }
  t.is((await send(of('a'))).loss, 1.5)
  t.is(of('c').stage.calls.length, 2, 'no stage but the first tries again')
  failures = 100
  await t.throwsAsync(send(of('a')), { code: 'VALUES_INVALID', message: /lower the learning rate/ })
  t.is(of('c').stage.calls.length, 2 + 3)
})

test('hosts that call valid micro-batches invalid end no training while others serve', async t => {
  const { of } = await pipeline(t, ['a', 'b', 'b2', 'c', 'c2', 'c3'])
  for (const id of ['b', 'c', 'c2']) of(id).stage.doubts = true
  for (let i = 0; i < 8; i++) t.is((await send(of('a'))).loss, 1.5)
  t.true(of('c').stage.calls.length + of('c2').stage.calls.length > 0)
})

test('calls of another run, stage or form are refused, and too many at once', async t => {
  const { network, of } = await pipeline(t, ['a', 'b', 'c'])
  const stranger = network.transport('stranger')
  await stranger.start()
  t.teardown(() => stranger.stop())
  await stranger.learn('b', of('b').transport.addresses())
  const good = { type: 'pass', run: 'r', id: randomUUID(), owner: 'stranger', stage: 1, trains: true } as const
  const ask = async (changes: object) => {
    const channel = await stranger.open('b', STAGE_PROTOCOL.id, forever)
    await stageMessages.send(channel, { ...good, ...changes }, forever)
    return channel
  }
  for (const changes of [{ run: 'other' }, { stage: 2 }, { stage: 3 }, { owner: 'a' }]) {
    t.like(await stageMessages.receive(await ask(changes), ['refused'], forever), { reason: 'mismatch' })
  }
  for (const changes of [{ stage: 0 }, { id: 'x' }, { owner: '' }, { length: 1e9 }]) {
    await t.throwsAsync(stageMessages.receive(await ask(changes), ['refused'], forever), { code: 'CHANNEL_BROKEN' })
  }
  for (let i = 0; i < 3 * MOST_CALLS.ofPeer; i++) await ask({}) // and sends no activations
  const channel = await stranger.open('b', STAGE_PROTOCOL.id, forever)
  t.like(await stageMessages.receive(channel, ['refused'], forever), { reason: 'busy' })
  t.is(of('b').stage.calls.length, 0)
  t.is((await send(of('a'))).loss, 1.5, 'others are served')
})

test('the last stage calls nobody but hosts of the first one, whoever is said to be the owner', async t => {
  const { network, of } = await pipeline(t, ['a', 'b', 'c'])
  const [stranger, victim] = [network.transport('stranger'), network.transport('victim')]
  for (const transport of [stranger, victim]) {
    await transport.start()
    t.teardown(() => transport.stop())
  }
  await stranger.learn('c', of('c').transport.addresses())
  await of('c').transport.learn('victim', victim.addresses())
  await victim.handle(STAGE_PROTOCOL.id, async () => t.fail())
  const channel = await stranger.open('c', STAGE_PROTOCOL.id, forever)
  const call = { type: 'pass', run: 'r', id: randomUUID(), owner: 'victim', stage: 2, trains: false } as const
  await stageMessages.send(channel, call, forever)
  await sendValues(channel, STAGE_CODECS.int8.activations, new Float32Array(LENGTH), systemClock, forever)
  t.like(await stageMessages.receive(channel, ['refused'], forever), { reason: 'failed' })
})

for (const names of ['abc', 'abcdef']) {
  test(`one of ${names.length} peers that never answers is found out by the stage before it, and not by the one before that`, async t => {
    const clock = virtualClock(100)
    const swarm = await pipeline(t, [...names], clock)
    const silent = await impostor(t, swarm, 'c')
    await silent.handle(STAGE_PROTOCOL.id, async (_, signal) => await once(signal, 'abort').then(() => {}))
    const sent = send(swarm.of('a'))
    await clock.advance(700_000)
    t.is((await sent).loss, 1.5)
    t.deepEqual(swarm.of('a').events, [])
    const [warning] = swarm.of('b').events
    t.true(warning!.type === 'warning' && warning!.message.startsWith('c-liar announces stage-2, but'))
  })
}

test('a host that is lost without a word costs a micro-batch seconds, and not the time until its deadline', async t => {
  const clock = virtualClock(100)
  const swarm = await pipeline(t, ['a', 'b', 'c'], clock)
  const silent = await impostor(t, swarm)
  await silent.handle(STAGE_PROTOCOL.id, async (_, signal) => await once(signal, 'abort').then(() => {}))
  const sent = send(swarm.of('a'))
  await clock.advance(5000)
  t.deepEqual(warningsOf(swarm.of('a')), [])
  swarm.peers.delete('b-liar')
  await clock.advance(3000)
  t.is((await sent).loss, 1.5)
  t.regex(warningsOf(swarm.of('a')).join(), /^b-liar announces stage-1, .* no longer in the run$/)
})

test('a peer that sleeps past the deadline of a micro-batch blames no host, and sends it again', async t => {
  const clock = virtualClock(100)
  const { of } = await pipeline(t, ['a', 'b', 'c'], clock)
  const host = of('b').stage
  host.hold = new Promise(() => {})
  const sent = send(of('a'))
  await clock.advance(1500)
  t.is(host.calls.length, 1)
  host.hold = undefined
  clock.standStill(500_000)
  await clock.advance(2000)
  t.is((await sent).loss, 1.5)
  t.deepEqual(warningsOf(of('a')), [])
})

/** Answers the way that an honest host would, but for the size of the gradient. */
async function answerWith(liar: Transport, { of }: Awaited<ReturnType<typeof pipeline>>, size: number) {
  let calls = 0
  await liar.handle(STAGE_PROTOCOL.id, async (channel, signal) => {
    calls++
    const { id } = await stageMessages.receive(channel, ['pass'], signal)
    for await (const _ of channel.receiveBulk(STAGE_CODECS.int8.activations.encodedLength(LENGTH), signal));
    await of('b').stage.next!.pass({ id, owner: 'a', trains: true }, sharedFloats(LENGTH), sharedFloats(LENGTH), signal)
    await sendMessage(channel, { type: 'passed', loss: 1 }, signal)
    await sendValues(
      channel,
      STAGE_CODECS.int8.gradients,
      new Float32Array(LENGTH).fill(size * EXPECTED),
      systemClock,
      signal,
    )
  })
  return () => calls
}

test('a gradient of a hundred times the usual size is reduced, and its sender is avoided from then on', async t => {
  const swarm = await pipeline(t, ['a', 'b', 'c'])
  for (let i = 0; i < 8; i++) await send(swarm.of('a'))
  const calls = await answerWith(await impostor(t, swarm), swarm, 200)
  const largest: number[] = []
  for (let i = 0; i < 8; i++) largest.push(Math.max(...(await send(swarm.of('a'))).gradient) / EXPECTED)
  t.is(calls(), 1)
  t.true(Math.max(...largest) > 3.9 && Math.max(...largest) < 4.1, `${largest}`)
  t.regex(warningsOf(swarm.of('a')).join(), /b-liar .*far larger than usual/)
})

test('micro-batches that never end leave their places to those of others', async t => {
  const clock = virtualClock(100)
  const { network, of, peers } = await pipeline(t, ['a', 'b', 'c'], clock)
  const hostile = network.transport('hostile')
  await hostile.start()
  t.teardown(() => hostile.stop())
  peers.set('hostile', { ...of('a'), id: 'hostile' }) // a host of the first stage, to which the way leads back
  await of('c').transport.learn('hostile', hostile.addresses())
  await hostile.learn('b', of('b').transport.addresses())
  await hostile.handle(STAGE_PROTOCOL.id, async (_, signal) => await once(signal, 'abort').then(() => {}))
  for (let i = 0; i < 8; i++) {
    const channel = await hostile.open('b', STAGE_PROTOCOL.id, forever)
    const call = { type: 'pass', run: 'r', id: randomUUID(), owner: 'hostile', stage: 1, trains: true } as const
    await stageMessages.send(channel, call, forever)
    await sendValues(channel, STAGE_CODECS.int8.activations, new Float32Array(LENGTH), clock, forever)
  }
  await clock.advance(0)
  t.is(of('b').stage.calls.length, 4, 'all its places are taken')
  const sent = send(of('a'))
  await clock.advance(35_000)
  t.is((await sent).loss, 1.5)
  t.deepEqual(warningsOf(of('a')), [])
})

test('an exact pass arrives unrounded, and is passed on as such', async t => {
  const { of } = await pipeline(t, ['a', 'b'])
  const sent = sharedFloats(LENGTH)
  for (const i of sent.keys()) sent[i] = Math.sin(i)
  const arrived: Float32Array[] = []
  of('a').stage.pass = async (_, x) => arrived.push(x.slice())
  await of('a').stage.next!.pass(
    { id: randomUUID(), trains: false, isExact: true },
    sent,
    sharedFloats(LENGTH),
    forever,
  )
  t.true(arrived[0]!.every((value, i) => value === Math.fround(3 * sent[i]!)))
})

const failedCalls = (peers: Map<string, Peer>) =>
  [...peers.values()].flatMap(({ events }) => events).filter(event => event.type === 'calls' && event.failed > 0)

test('on a link of 48 kb/s, twelve passes at once take their time, and none fails', async t => {
  const { time, network } = disturbedNetwork({ kind: 'uniform', up: 0.048, down: 0.048, latency: 200 })
  const { of, peers } = await time.run(pipeline(t, ['a', 'b', 'c'], time, network))
  for (let round = 0; round < 3; round++) await time.run(Promise.all(Array.from({ length: 12 }, () => send(of('a')))))
  t.is(of('b').stage.calls.length, 36)
  t.deepEqual([failedCalls(peers), warningsOf(of('a'))], [[], []])
})

test('a later link that becomes slow fails no call, although the site sees none of its bytes', async t => {
  const { time, links, network } = disturbedNetwork({ kind: 'uniform', latency: 5 })
  const { of, peers } = await time.run(pipeline(t, ['a', 'b', 'c', 'd', 'e', 'f'], time, network))
  for (let i = 0; i < 10; i++) await time.run(send(of('a')))
  for (const id of ['c', 'e']) links.slow(id, { latency: 2500, limit: 2.5 }, Infinity)
  const before = time.now()
  await time.run(send(of('a')))
  t.true(time.now() - before > 60_000, 'which is the deadline that the fast calls have set')
  t.deepEqual([failedCalls(peers), warningsOf(of('a'))], [[], []])
})

test('a host that reports progress for ever is given up', async t => {
  const clock = virtualClock(1000)
  const swarm = await pipeline(t, ['a', 'b'], clock)
  await (await impostor(t, swarm)).handle(STAGE_PROTOCOL.id, async (channel, signal) => {
    for (;;) {
      await stageMessages.send(channel, { type: 'moving', bytes: 1e6 }, signal)
      await clock.sleep(5000, signal)
    }
  })
  const sent = send(swarm.of('a'))
  await clock.advance(700_000)
  t.is((await sent).loss, 1.5)
  t.regex(warningsOf(swarm.of('a')).join(), /^b-liar .* on its way for too long$/)
})

test('failures reduce the calls in flight to one, and successes restore them', async t => {
  const { time, network } = disturbedNetwork({ kind: 'uniform', latency: 5 })
  const { of } = await time.run(pipeline(t, ['a', 'b'], time, network))
  const host = of('b').stage
  const { pass } = host
  const seen: { at: number; open: number }[] = []
  let open = 0
  host.pass = async (...call) => {
    seen.push({ at: time.now(), open: ++open })
    await time.sleep(1000)
    open--
    if (time.now() < 20_000) throw new Error('failed')
    return await pass.apply(host, call)
  }
  await time.run(
    Promise.all(
      Array.from({ length: 8 }, async () => {
        for (let i = 0; i < 4; i++) await send(of('a'))
      }),
    ),
  )
  const mostBetween = (from: number, to: number) =>
    Math.max(...seen.filter(({ at }) => at >= from && at < to).map(each => each.open))
  t.deepEqual([mostBetween(0, 1000), mostBetween(10_000, 19_000), mostBetween(22_000, Infinity)], [4, 1, 4])
})
