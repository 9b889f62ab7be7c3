import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { pairwiseGossip } from '../../../../src/exchange/algorithms/pairwise-gossip.ts'
import { averagingSwarm } from '../../../support/averaging-pair.ts'

const LENGTH = 16_384
const draws = random(1)
const weights = Float32Array.from({ length: LENGTH }, () => 0.05 * draws.normal())

/** Both peers move by `common`, and the first by `update` besides. Then they exchange twice. */
async function carry(update: number, { common = 0 } = {}) {
  const swarm = await averagingSwarm({
    peers: 2,
    groups: [LENGTH],
    factory: pairwiseGossip({ every: 1 }),
    initial: () => weights,
  })
  for (const [i, { host }] of swarm.peers.entries())
    host.values.set(weights.map(value => value + common + (i === 0 ? update : 0)))
  const { averager } = swarm.peers[0]!
  const outcomes = [await averager.exchange('shard-0'), await averager.exchange('shard-0')]
  await swarm.stop()
  const moved = swarm.peers[1]!.host.values.reduce((sum, value, i) => sum + value - weights[i]! - common, 0)
  return { outcomes, share: moved / LENGTH / update, bytesPerValue: Math.round(averager.counters.bytesSent / LENGTH) }
}

for (const [update, codec, bytes] of [
  [5e-4, 'float16', 2],
  [2e-5, 'float32', 4],
] as const) {
  test(`half of an update of ${update} arrives, in ${codec}`, async t => {
    const { share, bytesPerValue } = await carry(update)
    t.true(Math.abs(share - 0.5) < 0.01, `${share}`)
    t.is(bytesPerValue, 1 + bytes)
  })
}

test('weights that training has moved far stay in int8', async t => {
  t.like(await carry(5e-4, { common: 0.02 }), { bytesPerValue: 2 })
})
