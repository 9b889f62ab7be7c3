import test from 'ava'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { allReduce } from '../../../../src/exchange/algorithms/all-reduce.ts'
import { averagingSwarm } from '../../../support/averaging-pair.ts'

const never = new AbortController().signal

test('every peer gets the mean of all gradients, the same to the bit', async t => {
  const swarm = await averagingSwarm({ peers: 3, groups: [100], factory: allReduce({ timeout: 20 }) })
  const gradients = swarm.peers.map(() => sharedFloats(100))
  for (const [peer, gradient] of gradients.entries()) for (let i = 0; i < 100; i++) gradient[i] = (peer + 1) * i
  for (let step = 0; step < 3; step++) {
    await Promise.all(swarm.peers.map(({ averager }, peer) => averager.reduceGradient!(gradients[peer]!, step, never)))
    for (const gradient of gradients) t.deepEqual(gradient, gradients[0])
  }
  for (let i = 0; i < 100; i++) t.true(Math.abs(gradients[0]![i]! - 2 * i) < 1e-4)
  await swarm.stop()
})

test('with a compressor few values travel, all get the same, and the rest comes in later steps', async t => {
  const init = { timeout: 20, compressor: 'top-k', fraction: 0.3 } as const
  const swarm = await averagingSwarm({ peers: 3, groups: [100], factory: allReduce(init) })
  const sum = new Float64Array(100)
  const steps = 60
  for (let step = 0; step < steps; step++) {
    const gradients = swarm.peers.map(() => sharedFloats(100))
    for (const [peer, gradient] of gradients.entries()) for (let i = 0; i < 100; i++) gradient[i] = (peer + 1) * (i + 1)
    await Promise.all(swarm.peers.map(({ averager }, peer) => averager.reduceGradient!(gradients[peer]!, step, never)))
    for (const gradient of gradients) t.deepEqual(gradient, gradients[0])
    t.true(gradients[0]!.filter(value => value !== 0).length <= 90)
    for (let i = 0; i < 100; i++) sum[i]! += gradients[0]![i]! / steps
  }
  t.true(
    sum.every((value, i) => Math.abs(value - 2 * (i + 1)) < 10),
    String(sum),
  )
  await swarm.stop()
})

test('a gradient stays as it is where the round fails', async t => {
  const swarm = await averagingSwarm({ peers: 2, groups: [100], factory: allReduce({ timeout: 0.3 }) })
  const gradient = sharedFloats(100).fill(7)
  await swarm.peers[0]!.averager.reduceGradient!(gradient, 0, never)
  t.true(gradient.every(value => value === 7))
  t.deepEqual(swarm.peers[0]!.averager.counters.failed, { 'timed-out': 1 })
  await swarm.stop()
})

test("a late peer's gradient never meets the others' parameters, and all then share their barriers", async t => {
  const swarm = await averagingSwarm({ peers: 3, groups: [100], factory: allReduce({ every: 10, timeout: 20 }) })
  const train = async (peer: number) => {
    const { averager } = swarm.peers[peer]!
    const first = peer === 2 ? 4 : 7
    const means: number[] = []
    for (let step = first; step < first + 8; step++) {
      const gradient = sharedFloats(100).fill(1000 * peer)
      await averager.reduceGradient!(gradient, step, never)
      means.push(Math.round(gradient[0]!))
      if (averager.barriers!.after(step) === step + 1) await averager.barriers!.synchronize(step + 1, never)
    }
    return { means, untilBarrier: averager.barriers!.after(first + 8) - (first + 8) }
  }
  for (const result of await Promise.all([0, 1, 2].map(train)))
    t.deepEqual(result, { means: Array(8).fill(1000), untilBarrier: 8 })
  await swarm.stop()
})
