import test from 'ava'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { type FoundPeer, plannedLinks, plannedPeers } from '../../../../src/tasks/plan/described-peers.ts'

const model = { kind: 'gpt' as const, layers: 2, width: 32, heads: 2, context: 50, vocabulary: 256 }
const times = {
  sequences: 2,
  embedding: { forward: 1, backward: 1 },
  block: { forward: 10, backward: 20 },
  head: 8,
  savedBytes: 0,
}
/** 100 tokens in 70 ms with the whole model, in 40 ms with the first of two stages, and in 30 with the second. */
const speed = (ms: number) => 100_000 / ms

const peer = (tokensPerSecond: number | null, shard: string, link: FoundPeer['link'] = null): FoundPeer => ({
  memory: 1e9,
  tokensPerSecond,
  shards: [shard],
  link,
})
const swarmOf = (yaml: string, peers: FoundPeer[]) => ({
  specification: parseSpecification(yaml),
  peers,
  model,
  times,
})

test('peers are as fast as they say, whatever part of the model they compute', t => {
  const whole = swarmOf('', [peer(speed(70), 'all'), peer(speed(140), 'all'), peer(null, 'all')])
  t.deepEqual(
    plannedPeers({}, whole).map(each => each.speed),
    [1, 0.5, 1],
  )
  const stages = swarmOf('{stages: 2, model: {layers: 2}}', [peer(speed(40), 'stage-0'), peer(speed(15), 'stage-1')])
  t.deepEqual(
    plannedPeers({}, stages).map(each => each.speed),
    [1, 2],
  )
  t.is(plannedPeers({}, swarmOf('', [peer(speed(35), 'stage-9')]))[0]!.speed, 2, 'a shard that there is not')
})

test('options come before what peers say, and more peers are like those that there are', t => {
  const swarm = swarmOf('', [peer(speed(70), 'all'), peer(speed(140), 'all')])
  const one = { speed: 1, memory: 1e9 }
  const half = { speed: 0.5, memory: 1e9 }
  t.deepEqual(plannedPeers({ peers: 3 }, swarm), [one, half, one])
  t.deepEqual(plannedPeers({ speeds: [3], memory: 5 }, swarm), [{ speed: 3, memory: 5 }])
  t.is(plannedPeers({}, undefined).length, 2)
})

test('one peer that lies about its link changes nothing', t => {
  const honest = { roundTrip: 20, bandwidth: 50 }
  const swarm = swarmOf(
    '',
    [honest, honest, { roundTrip: 0, bandwidth: 1e6 }].map(link => peer(1, 'all', link)),
  )
  t.deepEqual(plannedLinks({}, swarm), { latency: 10, bandwidth: 50 })
  t.deepEqual(plannedLinks({ latency: 3 }, swarm), { latency: 3, bandwidth: 50 })
  t.deepEqual(plannedLinks({}, swarmOf('', [])), { latency: 25, bandwidth: 100 })
})
