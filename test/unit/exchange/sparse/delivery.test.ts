import test from 'ava'
import { sha256Of } from '../../../../src/core/bytes/sha256.ts'
import { updatesIn } from '../../../../src/core/events/log-counts.ts'
import { random } from '../../../../src/core/math/random.ts'
import type { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { hashLong } from '../../../../src/core/vectors/long-vector.ts'
import { sparse } from '../../../../src/exchange/algorithms/sparse.ts'
import { branchesOf } from '../../../../src/exchange/sparse/gaps.ts'
import { SPARSE_PROTOCOL, sendUpdate, signedBytes, TAKEN } from '../../../../src/exchange/sparse/protocol.ts'
import { cutRanges } from '../../../../src/exchange/sparse/ranges.ts'
import { encodeUpdate } from '../../../../src/exchange/sparse/update.ts'
import { logOf } from '../../../../src/exchange/sparse/update-store.ts'
import { deriveTransport } from '../../../../src/network/derived-transport.ts'
import { sendMessage } from '../../../../src/network/messages.ts'
import { type Channel, receiveBytes, type Transport } from '../../../../src/network/transport.ts'
import { Mutator } from '../../../fuzz/mutator.ts'
import { averagingSwarm, type SwarmInit } from '../../../support/averaging-pair.ts'
import { deriveChannel } from '../../../support/derive-channel.ts'
import { disturbedNetwork } from '../../../support/disturbed-network.ts'
import { noise, updateOf } from '../../../support/sparse-updates.ts'

const { signal } = new AbortController()
const signature = (peer: string, data: Uint8Array) => Buffer.from(sha256Of(peer, data))

async function openSwarm(time: VirtualTime, init: Partial<SwarmInit>, isCut = (_from: string, _to: string) => false) {
  const swarm = await averagingSwarm({
    peers: 3,
    factory: sparse({ every: 2 }),
    initial: (_, length) => noise(length, 'start', 1),
    clock: time,
    wrap: transport =>
      deriveTransport(transport, {
        open: (peer, ...rest) =>
          isCut(transport.id, peer) ? Promise.reject(new Error('cut')) : transport.open(peer, ...rest),
        signatures: {
          sign: async data => signature(transport.id, data),
          verify: async (peer, data, given) => signature(peer, data).equals(given),
        },
      }),
    ...init,
  })
  const { peers, layout } = swarm
  const version = (i: number) => peers[i]!.averager.shared!.copy(new Float32Array(layout.length))
  return {
    ...swarm,
    version,
    async train(steps: number) {
      for (let step = 0; step < steps; step++) {
        for (const { host, averager } of peers) {
          host.takeStep()
          averager.onStep(host.step)
        }
        await time.sleep(100)
      }
    },
    /** @returns the number of different models */
    async end() {
      const others = (id: string) => () => peers.map(peer => peer.id).filter(other => other !== id)
      await Promise.all(peers.map(({ id, averager }) => averager.shared!.agree(others(id), 60_000, signal)))
      return new Set(peers.map(({ averager }) => averager.shared!.final!.parameters.join())).size
    },
    /** The last peer sends updates of its own making. @returns how many were taken */
    async inject(to: number, { size = 1e-3, scale = 1, count = 1, signer = peers.at(-1)!.id }) {
      const [{ id, transport }, { base }] = [peers.at(-1)!, await version(to)]
      const range = cutRanges(layout.tensors)[0]!
      const session = `${size} ${scale} ${count}`
      const body = encodeUpdate({ ...(await updateOf(range, noise(range.length, `${to}`, size), 0.1)), scale })
      const channel = await transport.open(peers[to]!.id, SPARSE_PROTOCOL.id, signal)
      await sendMessage(channel, { type: 'feed', run: 'run', base, session }, signal)
      await channel.receive(signal)
      for (let number = 0; number < count; number++) {
        const update = { log: logOf({ author: id, session }), number, body }
        await sendUpdate(channel, { ...update, signature: signature(signer, signedBytes('run', base, update)) }, signal)
        const [answer] = await receiveBytes(channel, 1, signal).catch(() => [])
        if (answer !== TAKEN) return number
      }
      return count
    },
  }
}

async function inSwarm(
  init: Partial<SwarmInit>,
  task: (swarm: Awaited<ReturnType<typeof openSwarm>>, time: VirtualTime) => Promise<void>,
  isCut?: Parameters<typeof openSwarm>[2],
) {
  const { time, network } = disturbedNetwork({ kind: 'lan' })
  await time.run(
    openSwarm(time, { transportOf: id => network.transport(id), ...init }, isCut).then(swarm =>
      task(swarm, time).finally(swarm.stop),
    ),
  )
}

test('a third site fills the gap between two that cannot reach each other', t =>
  inSwarm(
    {},
    async (swarm, time) => {
      await swarm.train(10)
      t.is(updatesIn(await swarm.version(0)), 10)
      await time.sleep(60_000)
      t.is(updatesIn(await swarm.version(0)), 15)
      const [first, last] = [new Float32Array(1000), new Float32Array(1000)]
      await swarm.peers[0]!.averager.shared!.copy(first)
      await swarm.peers[2]!.averager.shared!.copy(last)
      t.deepEqual(first, last)
    },
    (from, to) => from !== 'peer-001' && to !== 'peer-001',
  ))

test('updates are refused if they are forged, too large, or too many', t =>
  inSwarm({}, async swarm => {
    await swarm.train(10)
    t.is(await swarm.inject(0, { signer: 'another' }), 0)
    t.is(await swarm.inject(0, {}), 1)
    t.is(await swarm.inject(0, { size: 0.1 }), 0)
    t.is(await swarm.inject(0, { size: 0.1, scale: 1000 }), 0)
    t.true((await swarm.inject(0, { count: 500 })) < 100)
  }))

test('a site that signs two updates with one number does not split the others', t =>
  inSwarm({}, async swarm => {
    await swarm.train(10)
    for (const to of [0, 1]) t.is(await swarm.inject(to, {}), 1)
    t.is(await swarm.end(), 1)
  }))

test('values beyond the range of the grid end as one model too', t =>
  inSwarm({ initial: (_, length) => noise(length, 'start', 100), stepScale: 5 }, async (swarm, time) => {
    await swarm.train(40)
    await time.sleep(60_000)
    const sums = swarm.peers.map(() => new Float32Array(swarm.layout.length))
    const versions = await Promise.all(swarm.peers.map(({ averager }, i) => averager.shared!.copy(sums[i]!)))
    t.is(new Set(versions.map(updatesIn)).size, 1)
    t.true(new Set(sums.map(String)).size > 1, 'the same updates gave different sums, so a repair is needed')
    t.is(await swarm.end(), 1)
    const transfer = swarm.peers.flatMap(({ events }) => events).find(({ type }) => type === 'transfer')
    t.like(transfer, { protocol: 'sparse', content: 'parameters' })
  }))

test('of two unrelated models, neither replaces the other at the end', t =>
  inSwarm({ peers: 2, initial: (peer, length) => noise(length, `${peer}`, 1) }, async swarm => {
    t.is(await swarm.end(), 2)
    t.like(swarm.peers[1]!.events.at(-1), { reason: 'final-mean-failed' })
  }))

test('a site with another start notices the fork, and is on a branch of its own', t =>
  inSwarm({ initial: (peer, length) => noise(length, `${peer === 0}`, 1) }, async swarm => {
    await swarm.train(100)
    const [[own, ...others], { shared }] = [swarm.peers.map(({ id }) => id), swarm.peers[0]!.averager]
    t.true(shared!.isForked)
    t.deepEqual(await shared!.branches!(others, signal), [others, [own]])
  }))

test('changes too small for the grid are named', t =>
  inSwarm({ peers: 2, initial: (_, length) => noise(length, 'start', 1e-8), stepScale: 1e-9 }, async swarm => {
    await swarm.train(20)
    t.like(
      swarm.peers[0]!.events.filter(({ type }) => type === 'warning'),
      [{ reason: 'updates-too-small' }],
    )
  }))

test('a site is on a branch of its own once the updates that it lacks are dropped', t => {
  const holding = (count: number, kept: number) => ({
    base: '0',
    counts: { log: count },
    kept: { log: kept },
    step: 0,
    isClosed: false,
  })
  const branches = (count: number) =>
    branchesOf(new Map(Object.entries({ a: holding(count, 0), b: holding(100, 10), c: holding(90, 10) })))
  t.deepEqual(branches(80), [['a', 'b', 'c']])
  t.deepEqual(branches(79), [['b', 'c'], ['a']])
})

/** The scenes of test/fuzz lose nothing, so they have no fills and no repairs. Without signatures, damaged updates get further. */
test('a site that garbles feeds, holdings, fills and repairs neither stalls nor poisons the others', async t => {
  for (let seed = 0; seed < Number(process.env.MURMUR_TEST_SEEDS ?? 6); seed++) {
    const stream = random(seed)
    const mutator = new Mutator(stream, [new Uint8Array(64)])
    const garbled = (channel: Channel) =>
      deriveChannel(channel, {
        send: (message, inner) => channel.send(stream.integer(3) ? message : mutator.message(message), inner),
        sendBulk: async (source, inner) =>
          channel.sendBulk(
            await Array.fromAsync(source, bytes => (stream.integer(3) ? bytes : mutator.bulk(bytes))),
            inner,
          ),
      })
    const garbling = (transport: Transport) =>
      deriveTransport(transport, {
        open: async (...call) => garbled(await transport.open(...call)),
        handle: (protocol, handler) => transport.handle(protocol, (channel, inner) => handler(garbled(channel), inner)),
      })
    // The first site breaks ties, so it answers repairs, and can serve some sites but not others.
    const faulty = seed % 2 ? 0 : 3
    const init = { peers: 4, stepScale: 5, initial: (_: number, length: number) => noise(length, 'start', 100) }
    await inSwarm(
      { ...init, wrap: (transport, peer) => (peer === faulty ? garbling(transport) : transport) },
      async swarm => {
        await swarm.train(40)
        await swarm.end()
        const models = swarm.peers.toSpliced(faulty, 1).map(({ averager }) => averager.shared!.final!.parameters)
        if (faulty > 0) t.is(new Set(models.map(String)).size, 1, `seed ${seed}`)
        t.true(models.every(model => model.every(value => Math.abs(value) < 1000)))
      },
    )
  }
})

test('a partner that seems lost before the first update does not fork the model', t => {
  let isLost = false
  const factory: SwarmInit['factory'] = components =>
    sparse({ every: 2 })({
      ...components,
      isHeld: () => true,
      partners: shard => (isLost ? [] : components.partners(shard)),
    })
  return inSwarm({ peers: 2, factory }, async swarm => {
    const { base } = await swarm.version(0)
    for (isLost of [false, true, false]) await swarm.train(1)
    t.is((await swarm.version(0)).base, base)
  })
})

test('the model is known by its hashes at the start and after a repair, but not once updates have changed it', t =>
  inSwarm({ stepScale: 5, initial: (_, length) => noise(length, 'start', 100) }, async swarm => {
    const check = async (isKnown: boolean): Promise<void> => {
      for (const { averager } of swarm.peers) {
        const copy = new Float32Array(swarm.layout.length)
        const hashes = averager.shared!.hashesAt!(await averager.shared!.copy(copy))
        t.is(hashes !== undefined, isKnown)
        for (const range of hashes ?? []) t.is(range.sha256, await hashLong(copy, { turn: async () => {} }, range))
      }
    }
    await check(true)
    await swarm.train(40)
    await check(false)
    t.is(await swarm.end(), 1)
    await check(true)
  }))
