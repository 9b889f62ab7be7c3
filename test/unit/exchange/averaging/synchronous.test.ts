import test from 'ava'
import { allReduce } from '../../../../src/exchange/algorithms/all-reduce.ts'
import { localSgd } from '../../../../src/exchange/algorithms/local-sgd.ts'
import { averagingSwarm } from '../../../support/averaging-pair.ts'

const never = new AbortController().signal
/** The parameters, and a gradient, of peer k are k everywhere. */
const initial = (peer: number, length: number) => new Float32Array(length).fill(peer)
/** Three shards of 10, of which the first and the last are no neighbours. */
const shards = { groups: [10, 10, 10], shards: 3 }
const ends = ['shard-0', 'shard-2']

test('peers that host the same shards average these and nothing else', async t => {
  const hosts = [ends, ends, ['shard-1'], ['shard-1']]
  const swarm = await averagingSwarm({ peers: 4, ...shards, hosts, initial, factory: localSgd({ every: 1 }) })
  await Promise.all(swarm.peers.map(({ averager }) => averager.barriers!.synchronize(1, never)))
  const values = swarm.peers.map(({ host }) => [host.values[0], host.values[10], host.values[29]])
  t.deepEqual(values, [
    [0.5, 0, 0.5],
    [0.5, 1, 0.5],
    [2, 2.5, 2],
    [3, 2.5, 3],
  ])
  t.deepEqual(
    swarm.peers.flatMap(({ events }) => events.filter(({ type }) => type === 'warning')),
    [],
  )
  await swarm.stop()
})

test('of a gradient the hosted shards alone are averaged', async t => {
  const swarm = await averagingSwarm({ peers: 2, ...shards, hosts: [ends, ends], factory: allReduce() })
  const gradients = swarm.peers.map(({ host }, peer) => host.allocate(30).fill(peer))
  await Promise.all(swarm.peers.map(({ averager }, peer) => averager.reduceGradient!(gradients[peer]!, 0, never)))
  t.deepEqual(
    gradients.map(gradient => [gradient[0], gradient[10], gradient[29]]),
    [
      [0.5, 0, 0.5],
      [0.5, 1, 0.5],
    ],
  )
  await swarm.stop()
})

test('a peer that hosts only some of the shards is left out, and both sides say why', async t => {
  const hosts = [ends, ends, ['shard-0']]
  const swarm = await averagingSwarm({ peers: 3, ...shards, hosts, initial, factory: localSgd({ every: 1 }) })
  await Promise.all(swarm.peers.map(({ averager }) => averager.barriers!.synchronize(1, never)))
  t.deepEqual(
    swarm.peers.map(({ host }) => host.values[0]),
    [0.5, 0.5, 2],
  )
  const messages = swarm.peers.map(({ events }) => events.flatMap(e => (e.type === 'warning' ? e.message : [])))
  const needs = 'Synchronous averaging needs peers that train the same shards: expected'
  const [first, , last] = messages
  t.is(first![0], `${needs} shard-0, shard-2, but peer peer-002 trains shard-0`)
  t.is(last![0], `${needs} shard-0, but peer peer-000 trains shard-0, shard-2`)
  await swarm.stop()
})
