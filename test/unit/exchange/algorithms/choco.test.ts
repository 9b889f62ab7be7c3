import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { consensusDistance } from '../../../../src/core/vectors/vector.ts'
import { choco } from '../../../../src/exchange/algorithms/choco.ts'
import { createTopology } from '../../../../src/exchange/topology/topologies.ts'
import { averagingSwarm, conserved, relativeDrift } from '../../../support/averaging-pair.ts'
import { type Crossing, faultyTransport } from '../../../support/faulty-transport.ts'
import { turnClock } from '../../../support/turn-clock.ts'

const never = new AbortController().signal
const DIMENSION = 1000

/** All but the 10 values of largest magnitude become 0. The codec does the same, but takes its time over vectors so small. */
function retainLargest(values: Float32Array): void {
  const kept: number[] = []
  for (let i = 0; i < values.length; i++) {
    const magnitude = Math.abs(values[i]!)
    if (kept.length === 10 && magnitude <= Math.abs(values[kept[9]!]!)) continue
    const at = kept.findIndex(other => magnitude > Math.abs(values[other]!))
    kept.splice(at < 0 ? kept.length : at, 0, i)
    if (kept.length > 10) kept.pop()
  }
  const largest = kept.map(i => values[i]!)
  values.fill(0)
  for (const [at, i] of kept.entries()) values[i] = largest[at]!
}

/**
 * CHOCO on a ring of 16 in the form of the paper: copies begin at 0. Parameters in double precision, copies and what is sent
 * in single.
 */
function simulate(gamma: number, rounds: number) {
  const stream = random('choco')
  const members = Array.from({ length: 16 }, (_, i) => String(i))
  const ring = createTopology({ kind: 'ring' })
  const neighbours = members.map(member => ring.sources(members, member, 0))
  const peers = members.map(() => ({
    x: Float64Array.from({ length: DIMENSION }, () => stream.normal()),
    copy: new Float32Array(DIMENSION),
  }))
  const q = new Float32Array(DIMENSION)
  const distance = () => consensusDistance(peers.map(({ x }) => Float32Array.from(x)))
  const mean = () =>
    peers.reduce((sum, { x }) => sum.map((value, i) => value + x[i]! / 16), new Float64Array(DIMENSION))
  const start = { mean: mean(), distance: distance() }
  for (let round = 0; round < rounds; round++) {
    for (const { x, copy } of peers) {
      for (let i = 0; i < DIMENSION; i++) q[i] = x[i]! - copy[i]!
      retainLargest(q)
      for (let i = 0; i < DIMENSION; i++) copy[i]! += q[i]!
    }
    for (const [rank, { x, copy }] of peers.entries()) {
      for (const { peer, weight } of neighbours[rank]!)
        for (let i = 0; i < DIMENSION; i++) x[i]! += gamma * weight * (peers[Number(peer)]!.copy[i]! - copy[i]!)
    }
  }
  const end = mean()
  return {
    contraction: distance() / start.distance,
    drift: start.mean.reduce((most, value, i) => Math.max(most, Math.abs(value - end[i]!)), 0),
  }
}

test('top 1% on a ring of 16 agrees at gamma 0.03, and the mean stays (acceptance check 6)', t => {
  const { contraction, drift } = simulate(0.03, 3000)
  t.log({ contraction, drift })
  t.true(contraction < 1e-3, String(contraction))
  t.true(drift < 1e-9, String(drift))
})

test('at gamma 0.2 it diverges (acceptance check 6)', t => {
  const { contraction } = simulate(0.2, 1500)
  t.log({ contraction })
  t.true(contraction > 10, String(contraction))
})

type Swarm = Awaited<ReturnType<typeof averagingSwarm>>

async function meet(swarm: Swarm, peers = swarm.peers): Promise<void> {
  for (const { host } of peers) host.takeStep()
  await Promise.all(peers.map(({ averager }) => averager.barriers!.synchronize(1, never)))
}

const sumOf = (swarm: Swarm) => conserved(swarm.peers.map(({ host }) => host))

/** What rounds change of the sum of all parameters, local steps aside. Copies that differ would move it in every one. */
async function driftOf(swarm: Swarm, rounds: number): Promise<number> {
  const before = sumOf(swarm)
  for (let round = 0; round < rounds; round++) await meet(swarm)
  return relativeDrift(
    before,
    sumOf(swarm),
    swarm.peers.map(({ host }) => host),
  )
}

test('training peers keep the sum and agree; a copy is sent in full once, differences ever after', async t => {
  const factory = choco({ fraction: 0.05, gamma: 0.1, timeout: 20, aggregation: 'mean' })
  const clock = { ...turnClock(), date: () => 1.7e12 + 0.5 } // virtual time counts parts of milliseconds
  const swarm = await averagingSwarm({ peers: 4, groups: [2000], factory, stepScale: 1e-4, clock })
  const distance = () => consensusDistance(swarm.peers.map(({ host }) => host.values))
  const { counters } = swarm.peers[0]!.averager
  const start = distance()
  const drift = await driftOf(swarm, 1)
  const first = counters.bytesSent
  t.true(first > 2 * 4 * 2000)
  t.true(drift + (await driftOf(swarm, 29)) < 1e-6)
  t.true(distance() < 0.2 * start, `${distance()} of ${start}`)
  t.true((counters.bytesSent - first) / 29 < 0.15 * 2 * 4 * 2000, `${(counters.bytesSent - first) / 29} bytes a round`)
  await swarm.stop()
})

test('a joiner gets copies from its neighbours, and no other peer sends one', async t => {
  const factory = choco({ fraction: 0.05, gamma: 0.1, timeout: 20, aggregation: 'mean' })
  const swarm = await averagingSwarm({ peers: 5, groups: [2000], factory, known: 4 })
  for (let round = 0; round < 3; round++) await meet(swarm, swarm.peers.slice(0, 4))
  swarm.introduce()
  const before = swarm.peers.map(({ averager }) => averager.counters.bytesSent)
  t.true((await driftOf(swarm, 1)) < 1e-6)
  const copies = swarm.peers.map(({ averager }, i) => Math.floor((averager.counters.bytesSent - before[i]!) / 8000))
  t.deepEqual(copies, [1, 0, 0, 1, 2])
  t.true((await driftOf(swarm, 3)) < 1e-6)
  await swarm.stop()
})

/** Every peer goes from barrier to barrier until all have met `rounds` times more. */
async function meetFreely(swarm: Swarm, rounds: number): Promise<void> {
  const enough = new AbortController()
  const goals = swarm.peers.map(({ averager: { counters } }) => counters.ok + rounds)
  const check = () => swarm.peers.every(({ averager: { counters } }, i) => counters.ok >= goals[i]!) && enough.abort()
  await Promise.all(
    swarm.peers.map(async ({ averager }) => {
      for (; !enough.signal.aborted; check()) await averager.barriers!.synchronize(1, enough.signal)
    }),
  )
}

test('a stream that breaks at any message leaves no copies that differ', async t => {
  const cases = Array.from({ length: 10 }, async (_, boundary) => {
    let armed = false
    let crossings = 0
    const fault = ({ when }: Crossing) => armed && when === 'after' && crossings++ === boundary
    const swarm = await averagingSwarm({
      peers: 3,
      groups: [100],
      factory: choco({ fraction: 0.2, gamma: 0.4, aggregation: 'mean', timeout: 1000 }),
      wrap: (transport, peer) => (peer === 1 ? faultyTransport(transport, fault) : transport),
    })
    const distance = () => consensusDistance(swarm.peers.map(({ host }) => host.values))
    const start = distance()
    await meetFreely(swarm, 2)
    armed = true
    await meetFreely(swarm, 40)
    t.true(crossings > boundary)
    t.true(distance() < 1e-5 * start, `${distance() / start} after a break at ${boundary}`)
    await swarm.stop()
  })
  await Promise.all(cases)
})
