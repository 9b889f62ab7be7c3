import test from 'ava'
import { createAverager } from '../../../../src/exchange/algorithms/registry.ts'
import { float32 } from '../../../../src/exchange/compression/float32.ts'
import { metropolisHastings } from '../../../../src/exchange/topology/mixing.ts'
import { Topology } from '../../../../src/exchange/topology/topology.ts'
import { averagingSwarm } from '../../../support/averaging-pair.ts'

/** Two couples that never mix with each other. */
const couples = new Topology({ mixing: () => metropolisHastings([[1], [0], [3], [2]]) })
const initial = (peer: number, length: number) => new Float32Array(length).fill(peer)

/** The built-in float32 under a name of the test's own, and how many values went through it. */
function ownCodec() {
  const seen = { values: 0 }
  const encoding = {
    ...float32,
    encode(values: Float32Array) {
      seen.values += values.length
      return float32.encode(values)
    },
  }
  return { codec: { name: 'own', encoding }, seen }
}

test('pairs exchange by a codec and a topology of the program', async t => {
  const { codec, seen } = ownCodec()
  const factory = createAverager({ algorithm: 'pairwise', codec, topology: couples, aggregation: 'mean' })
  const swarm = await averagingSwarm({ peers: 4, groups: [100], initial, factory })
  for (const { averager } of swarm.peers) t.is(await averager.exchange('shard-0'), 'ok')
  t.deepEqual(
    swarm.peers.map(({ host }) => host.values[0]),
    [0.5, 0.5, 2.5, 2.5],
  )
  t.is(seen.values, 2 * 4 * 100) // there and back
  await swarm.stop()
})

test('a synchronous algorithm mixes by them', async t => {
  const { codec, seen } = ownCodec()
  const factory = createAverager({ algorithm: 'd-psgd', codec, topology: couples })
  const swarm = await averagingSwarm({ peers: 4, groups: [100], initial, factory })
  await Promise.all(swarm.peers.map(({ averager }) => averager.exchange('shard-0')))
  t.deepEqual(
    swarm.peers.map(({ host }) => host.values[0]),
    [0.5, 0.5, 2.5, 2.5],
  )
  t.true(seen.values >= 4 * 100)
  await swarm.stop()
})

test('peers with different codecs refuse each other', async t => {
  const factories = [createAverager({ codec: ownCodec().codec }), createAverager({ codec: 'float32' })]
  const swarm = await averagingSwarm({ peers: 2, factory: components => factories.shift()!(components) })
  t.is(await swarm.peers[0]!.averager.exchange('shard-0'), 'mismatch')
  await swarm.stop()
})

test('settings beside them are checked', t => {
  const { codec } = ownCodec()
  t.throws(() => createAverager({ codec, every: 0 }), { message: /`every` to be auto, or an integer >= 1/ })
  t.throws(() => createAverager({ algorithm: 'none', codec } as never), { message: /Unknown key `codec`/ })
  t.throws(() => createAverager({ algorithm: 'telepathy' } as never), {
    message: /^Expected `algorithm` to be one of pairwise, sparta, .*, got "telepathy"$/,
  })
})
