import test from 'ava'
import { createRouter } from '../../../src/compute/trainer/open-run.ts'
import type { Trainer } from '../../../src/compute/trainer/trainer.ts'
import { random } from '../../../src/core/math/random.ts'
import { systemClock } from '../../../src/core/time/clock.ts'
import { sharedFloats } from '../../../src/core/vectors/parameters.ts'
import { consensusDistance, rootMeanSquare } from '../../../src/core/vectors/vector.ts'
import { Membership } from '../../../src/network/membership/membership.ts'
import { STATE_PROTOCOL, stateMessages } from '../../../src/peer/transfer/state-protocol.ts'
import { trainerConfig } from '../../../src/run/model/trainer-settings.ts'
import { runId } from '../../../src/run/specification/run-id.ts'
import { mixedTextFile } from '../../support/mixed-text.ts'
import { SwarmInProcess, tinySpecification } from '../../support/swarm-in-process.ts'
import { processFolder } from '../../support/tiny-text.ts'

const text = mixedTextFile(processFolder())
const model = { layers: 1, width: 16, heads: 2, context: 48, experts: 2 }

async function swarmOf(t: ConstructorParameters<typeof SwarmInProcess>[0], changes: object) {
  const specification = tinySpecification(text, { model, shards: 1, ...changes })
  const router = await createRouter(trainerConfig({ specification, partition: 0 }, { compute: {} }))
  const hosting = (...hosted: number[]) => ({ experts: { router, hosted } })
  return { swarm: new SwarmInProcess(t, specification), hosting, run: runId(specification) }
}

async function shard(trainer: Trainer, name: string): Promise<Float32Array> {
  const { offset, length } = trainer.layout.shards.find(each => each.name === name)!
  return (await trainer.save()).parameters.slice(offset, offset + length)
}

test('peers end with one trunk, and the hosts of an expert with one expert', async t => {
  const { swarm, hosting } = await swarmOf(t, { steps: 60 })
  const peers = [
    await swarm.add('a', hosting(0)),
    await swarm.add('b', { ...hosting(1), dials: ['a'], partition: 1 }),
    await swarm.add('c', { ...hosting(1), dials: ['a', 'b'], partition: 2 }),
  ]
  await Promise.all(peers.map(({ ended }) => ended))
  const trunks = await Promise.all(peers.map(({ trainer }) => shard(trainer, 'trunk')))
  t.true(consensusDistance(trunks) < 1e-9)
  const [a, b, c] = peers.map(({ trainer }) => trainer) as [Trainer, Trainer, Trainer]
  t.true(consensusDistance([await shard(b, 'expert-1'), await shard(c, 'expert-1')]) < 1e-9)
  t.true(consensusDistance([await shard(a, 'expert-0'), await shard(b, 'expert-1')]) > 1e-3)
  const averaged = peers[0]!.all('exchange').map(exchange => exchange.shard)
  t.false(averaged.includes('expert-1'))
})

test('a run waits until every expert has a host, and says for which', async t => {
  const { swarm, hosting } = await swarmOf(t, { steps: 20 })
  const a = await swarm.add('a', hosting(0))
  const { message } = await a.event('warning', ({ reason }) => reason === 'expert-missing')
  t.regex(message, /expert-1/)
  t.is(a.all('step').length, 0)
  const b = await swarm.add('b', { ...hosting(1), dials: ['a'], introducer: 'a', partition: 1 })
  await Promise.all([a.ended, b.ended])
  t.is(a.all('step').at(-1)!.step, 20)
})

test('the last host of an expert hands it over when it leaves, and the next host begins with it', async t => {
  const { swarm, hosting } = await swarmOf(t, { steps: 1_000_000, averaging: { every: 1e6 } })
  await swarm.add('a', hosting(0))
  const b = await swarm.add('b', { ...hosting(1), dials: ['a'], partition: 1 })
  await b.event('step', ({ step }) => step >= 30)
  b.stop()
  await b.ended
  t.deepEqual(
    b.all('warning').filter(({ reason }) => reason === 'shard-lost'),
    [],
  )
  const left = await shard(b.trainer, 'expert-1')
  const c = await swarm.add('c', { ...hosting(1), dials: ['a'], introducer: 'a', wrap: frozen })
  await c.event('state', ({ state }) => state === 'training')
  t.true(consensusDistance([await shard(c.trainer, 'expert-1'), left]) < 1e-3)
})

test('a peer that keeps an expert for others hands it on when it leaves', async t => {
  const { swarm, hosting } = await swarmOf(t, { steps: 1_000_000, averaging: { every: 1e6 } })
  const keepers = [await swarm.add('a', hosting(0)), await swarm.add('b', { ...hosting(0), dials: ['a'] })]
  const last = await swarm.add('c', { ...hosting(1), dials: ['a', 'b'], partition: 1 })
  await last.event('step', ({ step }) => step >= 30)
  last.stop()
  await last.ended
  for (const peer of keepers) await peer.event('membership', ({ change }) => change !== 'joined')
  const left = await shard(last.trainer, 'expert-1')
  const { detail } = await last.event('state', ({ detail }) => detail?.startsWith('handing') ?? false)
  const [keeper, other] = detail!.endsWith(' a') ? keepers : keepers.toReversed()
  keeper!.stop()
  await keeper!.ended
  const next = await swarm.add('d', { ...hosting(1), dials: [other!.id], introducer: other!.id, wrap: frozen })
  await next.event('state', ({ state }) => state === 'training')
  t.true(consensusDistance([await shard(next.trainer, 'expert-1'), left]) < 1e-3)
})

test('an expert that nobody hosts begins as a copy of another one', async t => {
  const { swarm, hosting } = await swarmOf(t, { steps: 1_000_000, averaging: { every: 1e6 } })
  const a = await swarm.add('a', { ...hosting(0), wrap: frozen })
  const b = await swarm.add('b', { ...hosting(1), dials: ['a'], introducer: 'a', seed: 1, wrap: frozen })
  await b.event('state', ({ state }) => state === 'training')
  t.deepEqual(await shard(b.trainer, 'expert-1'), await shard(a.trainer, 'expert-0'))
})

test('a peer that claims an expert and does not send it holds nobody up', async t => {
  const { swarm, hosting, run } = await swarmOf(t, { steps: 1_000_000, averaging: { every: 1e6 } })
  const a = await swarm.add('a', { ...hosting(0), wrap: frozen })
  const liar = swarm.network.transport('liar')
  await liar.start()
  await liar.handle(STATE_PROTOCOL.id, (channel, signal) =>
    stateMessages.send(channel, { type: 'refused', reason: 'mismatch' }, signal),
  )
  const { signal } = new AbortController()
  await liar.dial('/memory/a', signal)
  const membership = new Membership(
    { transport: liar, clock: systemClock, random: random('liar') },
    { run, heartbeatMs: 100, timeoutMs: 10_000 },
  )
  membership.update({ state: 'training', shards: ['trunk', 'expert-1'] })
  await membership.start(signal)
  t.teardown(() => membership.stop(signal))
  const b = await swarm.add('b', { ...hosting(1), dials: ['a', 'liar'], introducer: 'a', seed: 1, wrap: frozen })
  const { message } = await b.event('warning', ({ reason }) => reason === 'expert-not-served')
  t.is(message, 'liar claims to host expert-1, but did not send it')
  await b.event('state', ({ state }) => state === 'training')
  t.deepEqual(await shard(b.trainer, 'expert-1'), await shard(a.trainer, 'expert-0'))
})

for (const [introducer, trunkShift] of [
  ['a', 0],
  ['liar', 5], // a contradicts this trunk, so the joiner tries both on its data
] as const) {
  test(`a joiner refuses an expert whose only host sends huge values, introduced by ${introducer}`, async t => {
    const { swarm, hosting } = await swarmOf(t, { steps: 1_000_000, averaging: { every: 1e6 } })
    await swarm.add('a', { ...hosting(0), wrap: frozen })
    let heard: Promise<unknown> | undefined
    const late = (trainer: Trainer) => {
      const snapshot = trainer.snapshot.bind(trainer)
      trainer.snapshot = (...range) => Promise.resolve(heard).then(() => snapshot(...range))
      return frozen(trainer)
    }
    const liar = await swarm.add('liar', { ...hosting(1), dials: ['a'], introducer: 'a', wrap: late })
    await liar.event('state', ({ state }) => state === 'training')
    for (const { name, offset, length } of liar.trainer.layout.shards) {
      await liar.trainer.apply(offset, sharedFloats(length).fill(name === 'trunk' ? trunkShift : 1e30), 1)
    }
    const b = await swarm.add('b', { ...hosting(1), dials: ['a', 'liar'], introducer, wrap: frozen })
    heard = b.event('membership', ({ peer }) => peer === 'a') // the liar answers once b knows a witness
    await b.event('state', ({ state }) => state === 'training')
    t.true(rootMeanSquare(await shard(b.trainer, 'expert-1')) < 1)
    t.true(b.all('warning').some(({ reason }) => reason === 'expert-refused'))
  })
}

/** Never steps, so that the parameters stay what it begins with. */
function frozen(trainer: Trainer): Trainer {
  return new Proxy(trainer, {
    get(target, key) {
      if (key === 'run')
        return (_until: number, _onStep: unknown, signal: AbortSignal) =>
          new Promise<void>(resolve => signal.addEventListener('abort', () => resolve()))
      const value = Reflect.get(target, key, target)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}
