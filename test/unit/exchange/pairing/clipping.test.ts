import test from 'ava'
import type { ExchangeEvent } from '../../../../src/core/events/telemetry.ts'
import { random } from '../../../../src/core/math/random.ts'
import { rootMeanSquare } from '../../../../src/core/vectors/vector.ts'
import { pairwiseGossip } from '../../../../src/exchange/algorithms/pairwise-gossip.ts'
import { averagingSwarm, conserved, relativeDrift } from '../../../support/averaging-pair.ts'

const never = new AbortController().signal
const LENGTH = 600

/** Peers around one point, each as far from it as `spread` says. */
async function swarmOf(spread: readonly number[], aggregation: 'clipping' | 'mean', codec: 'float32' | 'int8') {
  const centre = random('centre')
  const shared = Float32Array.from({ length: LENGTH }, () => centre.normal())
  return await averagingSwarm({
    peers: spread.length,
    groups: [LENGTH],
    stepScale: 0,
    factory: pairwiseGossip({ codec, every: 1e9, aggregation }),
    initial: (peer, _, stream) => shared.map(value => value + spread[peer]! * stream.normal()),
  })
}

type Swarm = Awaited<ReturnType<typeof swarmOf>>
const distanceOf = ({ peers }: Swarm, a: number, b: number) =>
  rootMeanSquare(peers[a]!.host.values.map((value, i) => value - peers[b]!.host.values[i]!))

test('the sum over the swarm stays what it is, whatever radii the peers of a pair have', async t => {
  for (const codec of ['float32', 'int8'] as const) {
    const swarm = await swarmOf([0.01, 0.02, 0.05, 0.1, 0.2, 0.3], 'clipping', codec)
    const hosts = swarm.peers.map(({ host }) => host)
    const before = conserved(hosts)
    for (let round = 0; round < 8; round++) {
      for (const { averager } of swarm.peers) await averager.exchange('shard-0')
    }
    await Promise.all(swarm.peers.map(({ averager }) => averager.stop(never)))
    const weights = swarm.peers.flatMap(({ events }) =>
      events.flatMap(event => (event.type === 'exchange' && event.outcome === 'ok' ? event.weight : [])),
    )
    t.true(weights.some(weight => weight < 0.9) && weights.some(weight => weight === 1))
    t.true(relativeDrift(before, conserved(hosts), hosts) < 1e-6)
    await swarm.stop()
  }
})

test('both sides of a pair report one weight, the smaller', async t => {
  const swarm = await swarmOf([0.001, 0.001, 0.001, 0.15], 'clipping', 'float32')
  for (const { averager } of swarm.peers) for (let i = 0; i < 4; i++) await averager.exchange('shard-0')
  await Promise.all(swarm.peers.map(({ averager }) => averager.stop(never)))
  const weights = Map.groupBy(
    swarm.peers.flatMap(({ events }) => events.filter((event): event is ExchangeEvent => event.type === 'exchange')),
    ({ id }) => id,
  )
  for (const [one, other] of weights.values()) t.is(one!.weight, other!.weight)
  await swarm.stop()
})

test('peers that are near each other do the same to the bit as without clipping', async t => {
  const results = []
  for (const aggregation of ['clipping', 'mean'] as const) {
    const swarm = await swarmOf([0.02, 0.02], aggregation, 'int8')
    for (const { averager } of swarm.peers) await averager.exchange('shard-0')
    await Promise.all(swarm.peers.map(({ averager }) => averager.stop(never)))
    results.push(swarm.peers.map(({ host }) => host.values.slice()))
    await swarm.stop()
  }
  t.deepEqual(results[0], results[1])
})

test('what a correction does to the loss is computed only where it counts', async t => {
  for (const aggregation of ['clipping', 'mean'] as const) {
    const swarm = await swarmOf([0.02, 0.02], aggregation, 'int8')
    const asked: unknown[] = []
    for (const { host } of swarm.peers) {
      const apply = host.apply.bind(host)
      host.apply = (offset, delta, scale, withSlope?: boolean) => {
        asked.push(withSlope)
        return apply(offset, delta, scale)
      }
    }
    await swarm.peers[0]!.averager.exchange('shard-0')
    await Promise.all(swarm.peers.map(({ averager }) => averager.stop(never)))
    t.deepEqual(asked, [aggregation === 'clipping', aggregation === 'clipping'])
    await swarm.stop()
  }
})

test('whatever a liar offers, one exchange moves a peer no further than its partners are away', async t => {
  for (const lie of [0.05, 0.2, 1, 5]) {
    const swarm = await swarmOf([0.01, 0.01, 0.01, lie], 'clipping', 'float32')
    const honest = swarm.peers[0]!
    for (let i = 0; i < 12; i++) {
      const before = honest.host.values.slice()
      const usual = Math.max(distanceOf(swarm, 0, 1), distanceOf(swarm, 0, 2), 0.02)
      await swarm.peers[3]!.averager.exchange('shard-0')
      const moved = rootMeanSquare(honest.host.values.map((value, k) => value - before[k]!))
      t.true(moved <= 0.05 * rootMeanSquare(before) + usual, `${lie}: ${moved}`)
    }
    await swarm.stop()
  }
})
