import test from 'ava'
import { type AggregationRule, mean } from '../../../../src/exchange/aggregation/aggregation-rule.ts'
import { dPsgd } from '../../../../src/exchange/algorithms/d-psgd.ts'
import { pairwiseGossip } from '../../../../src/exchange/algorithms/pairwise-gossip.ts'
import type { AveragerFactory } from '../../../../src/exchange/averager.ts'
import { averagingSwarm } from '../../../support/averaging-pair.ts'

const never = new AbortController().signal
const LENGTH = 100

/** ClippedGossip: no difference counts for more than this norm. */
function clip(norm: number): AggregationRule {
  return (own, theirs, weight, reference) => {
    let squares = 0
    for (let i = 0; i < theirs.length; i++) squares += (theirs[i]! - (reference?.[i] ?? 0)) ** 2
    mean(own, theirs, weight * Math.min(1, norm / Math.sqrt(squares)), reference)
  }
}

const withRule =
  (factory: AveragerFactory, aggregate: AggregationRule): AveragerFactory =>
  components =>
    factory({ ...components, aggregate })

/** Peers whose parameters all have the peer's value. */
const swarmOf = (values: readonly number[], factory: AveragerFactory) =>
  averagingSwarm({
    peers: values.length,
    groups: [LENGTH],
    factory,
    initial: (peer, length) => new Float32Array(length).fill(values[peer]!),
  })

test('a pair moves by what the rule leaves of its difference, and keeps its sum', async t => {
  const gossip = pairwiseGossip({ codec: 'float32', every: 1e9, aggregation: 'mean' })
  const swarm = await swarmOf([5, 15], withRule(gossip, clip(20))) // the difference has the norm 100
  t.is(await swarm.peers[0]!.averager.exchange('shard-0'), 'ok')
  await Promise.all(swarm.peers.map(({ averager }) => averager.stop(never)))
  t.deepEqual(
    swarm.peers.map(({ host }) => host.values[LENGTH - 1]),
    [6, 14],
  )
  await swarm.stop()
})

test('a round of mixing counts each neighbour by the rule', async t => {
  const swarm = await swarmOf([5, 6, 104], withRule(dPsgd({ topology: 'complete', timeout: 20 }), clip(20)))
  await Promise.all(swarm.peers.map(({ averager }) => averager.barriers!.synchronize(1, never)))
  const expected = [5 + (1 + 2) / 3, 6 + (2 - 1) / 3, 104 - (2 + 2) / 3]
  for (const [i, { host }] of swarm.peers.entries()) t.true(Math.abs(host.values[0]! - expected[i]!) < 1e-5)
  await swarm.stop()
})

test('the mean, handed in as a rule, changes no bit of a pair', async t => {
  const results = []
  for (const codec of ['float32', 'int8'] as const) {
    const gossip = pairwiseGossip({ codec, every: 1e9, aggregation: 'mean' })
    for (const factory of [gossip, withRule(gossip, mean)]) {
      const swarm = await averagingSwarm({ peers: 2, groups: [3 * LENGTH], factory })
      await swarm.peers[0]!.averager.exchange('shard-0')
      await Promise.all(swarm.peers.map(({ averager }) => averager.stop(never)))
      results.push(swarm.peers.map(({ host }) => host.values.slice()))
      await swarm.stop()
    }
  }
  t.deepEqual(results[0], results[1])
  t.deepEqual(results[2], results[3])
})
