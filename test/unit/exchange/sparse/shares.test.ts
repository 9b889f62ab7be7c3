import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { addScaled, blend, dotProduct, sumOfSquares } from '../../../../src/core/vectors/vector.ts'
import { sparse } from '../../../../src/exchange/algorithms/sparse.ts'
import { createLinks } from '../../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../../src/network/simulation/simulated-network.ts'
import { averagingSwarm } from '../../../support/averaging-pair.ts'
import { noise } from '../../../support/sparse-updates.ts'

const { signal } = new AbortController()
const [SIDE, TENSOR] = [100, 10_000]
const IDS = ['peer-000', 'peer-001', 'peer-002']
const pull = (seed: string) => noise(2 * TENSOR, seed, 1e-4)
const SAME = IDS.map(() => pull('all'))
const OWN = IDS.map(pull)

/**
 * Three sites add their own pull to two matrices at each step of a second.
 * @param init `link`: of the last site, in bytes a millisecond; `busy`: share of the time that each peer's thread computes;
 *   `curvature`: makes the steps gradient descent, with the optimum at the pull over this
 */
async function train(pulls: Float32Array[], { steps = 60, settings = {}, link = {}, busy = 0, curvature = 0 } = {}) {
  const time = new VirtualTime()
  const links = {
    ...createLinks({ kind: 'uniform', latency: 10 }, IDS, random(0)),
    bandwidth: (id: string) => ({ up: 1e4, down: 1e4, ...(id === IDS[2] && link) }),
  }
  const network = simulatedNetwork({ time, random: random(1), links })
  const start = noise(2 * TENSOR, 'start', 0.1)
  const tensors = [0, TENSOR].map(offset => ({
    name: `${offset}`,
    part: 'all',
    shard: 'all',
    offset,
    length: TENSOR,
    shape: [SIDE, SIDE],
  }))
  const processorTime = () => ({ thread: busy * time.now(), process: time.now() })
  const run = async () => {
    const { peers, stop } = await averagingSwarm({
      peers: IDS.length,
      groups: [2 * TENSOR],
      factory: components => sparse(settings)({ ...components, tensors, processorTime }),
      initial: () => start,
      clock: time,
      transportOf: id => network.transport(id),
    })
    for (let step = 0; step < steps; step++) {
      for (const [i, { host, averager }] of peers.entries()) {
        if (curvature > 0) blend(host.values, 1 - curvature, start, curvature)
        addScaled(host.values, pulls[i]!, 1)
        averager.onStep(++host.step)
      }
      await time.sleep(1000)
    }
    await Promise.all(peers.map(({ averager }) => averager.shared!.flush(signal)))
    const deliveries = peers.map(({ averager }) => averager.shared!.delivery!)
    const moved = new Float32Array(start.length)
    await peers[0]!.averager.shared!.copy(moved)
    addScaled(moved, start, -1)
    await stop()
    /** How many times the shared model holds all steps of this pull. */
    const holds = (of: Float32Array) => dotProduct(of, moved) / (steps * sumOfSquares(of))
    const { outerRate } = peers[0]!.events.findLast(event => event.type === 'exchange')!
    return { deliveries, holds, outerRate }
  }
  return await time.run(run())
}

const isNear = (value: number, wanted: number, share: number) => Math.abs(value / wanted - 1) < share

test('equal changes are averaged, and even a run of one period delivers them', async t => {
  for (const steps of [10, 60]) {
    const { holds, deliveries } = await train(SAME, { steps, settings: { every: 10 } })
    t.true(isNear(holds(SAME[0]!), 1, 0.15), `${holds(SAME[0]!)}`)
    t.true(isNear(deliveries[0]!.delivered, holds(SAME[0]!), 0.05))
  }
})

test('on a fast link, what waits to be sent is not learned twice', async t => {
  const [steps, curvature] = [30, 0.3]
  const { holds } = await train(SAME, { steps, curvature, settings: { every: 10 } })
  const ofOptimum = holds(SAME[0]!) * steps * curvature
  t.true(isNear(ofOptimum, 1, 0.1), `${ofOptimum}`)
})

test('the empty first update does not make a fast link seem slow', async t => {
  const { deliveries } = await train(OWN, { steps: 3, settings: { every: 1, outerLearningRate: 1 } })
  t.is(deliveries[0]!.density, 1 / 8)
})

test('unrelated changes nearly add up', async t => {
  const { holds, outerRate } = await train(OWN, { steps: 200 })
  t.true(isNear(outerRate!, IDS.length, 0.35), `${outerRate}`)
  for (const own of OWN) t.true(isNear(holds(own), IDS.length ** -0.25, 0.3), `${holds(own)}`)
})

test('an explicit outer learning rate is the factor on the mean change', async t => {
  for (const outerLearningRate of [0.5, 1]) {
    const apart = OWN.map((own, site) => own.map((value, i) => (i % IDS.length === site ? value : 0)))
    const { holds, outerRate } = await train(apart, { settings: { outerLearningRate } })
    t.is(outerRate, outerLearningRate)
    t.true(isNear(holds(apart[0]!), outerLearningRate / IDS.length, 0.1), `${holds(apart[0]!)}`)
  }
})

test('a tensor with a hundredth of its neighbour’s learning rate trains too', async t => {
  const twoRates = SAME[0]!.map((value, i) => (i < TENSOR ? value / 10 : 10 * value))
  const { holds } = await train(IDS.map(() => twoRates))
  t.true(isNear(holds(twoRates.subarray(0, TENSOR)), 1, 0.15))
})

test('the period falls until the processor is the limit', async t => {
  t.like((await train(OWN, { steps: 120 })).deliveries[0], { period: 1, density: 1 / 8, limit: 'none' })
  t.like((await train(OWN, { busy: 0.9 })).deliveries[0], { period: 10, limit: 'processor' })
})

test('a slow uplink is named, and does not set its site’s weight', async t => {
  const { holds, deliveries } = await train(OWN, { steps: 200, link: { up: 0.4 } })
  t.like(deliveries[2], { limit: 'link', limitedBy: IDS[2] })
  t.true(deliveries[2]!.density < deliveries[0]!.density)
  t.true(isNear(holds(OWN[2]!), holds(OWN[0]!), 0.25), `${OWN.map(holds)}`)
})

test('the other sites name a slow downlink', async t => {
  const { deliveries } = await train(OWN, { link: { down: 0.4 } })
  t.like(deliveries[0], { limit: 'link', limitedBy: IDS[2] })
})
