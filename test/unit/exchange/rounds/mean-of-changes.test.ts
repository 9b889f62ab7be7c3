import test from 'ava'
import { SLICE } from '../../../../src/core/vectors/vector.ts'
import { diloco } from '../../../../src/exchange/algorithms/diloco.ts'
import { localSgd } from '../../../../src/exchange/algorithms/local-sgd.ts'
import { averagingSwarm } from '../../../support/averaging-pair.ts'

const never = new AbortController().signal
const LENGTH = SLICE + 2000

type Swarm = Awaited<ReturnType<typeof averagingSwarm>>

/** A step of each, and a round. */
async function meet({ peers }: Swarm, known = peers.length): Promise<void> {
  const present = peers.slice(0, known)
  for (const { host } of present) host.takeStep()
  await Promise.all(present.map(({ averager }) => averager.barriers!.synchronize(1, never)))
}

function furthest(a: ArrayLike<number>, b: ArrayLike<number>): number {
  let most = 0
  for (let i = 0; i < a.length; i++) most = Math.max(most, Math.abs(a[i]! - b[i]!))
  return most
}

const alike = (_: number, length: number) => Float32Array.from({ length }, (_, i) => Math.sin(i))

test('options are checked', t => {
  t.throws(() => diloco({ outerMomentum: 1 }), {
    code: 'SPECIFICATION_INVALID',
    message: 'Expected `outerMomentum` to be a number >= 0 and < 1, got 1',
  })
  t.throws(() => diloco({ outerLearningRate: 0 }), { code: 'SPECIFICATION_INVALID', message: /outerLearningRate/ })
  t.throws(() => localSgd({ compressor: 'top-k', fraction: 0 }), { code: 'SPECIFICATION_INVALID', message: /fraction/ })
})

/** With how far peers may be from where the mean of their steps leads, which are of 0.001 each. */
for (const [name, init, most] of [
  ['int8', { codec: 'int8' }, 1e-4],
  ['int4', { codec: 'int4' }, 1e-3],
  ['top-k', { compressor: 'top-k', fraction: 0.2, codec: 'int8' }, 1e-2],
  ['random-k', { compressor: 'random-k', fraction: 0.2, codec: 'int8' }, 3e-2],
] as const) {
  test(`local SGD, ${name}: steps far below a level of the parameters' own encoding arrive`, async t => {
    const factory = localSgd({ every: 1, timeout: 20, ...init })
    const swarm = await averagingSwarm({ peers: 3, groups: [LENGTH], factory, initial: alike, stepScale: 1e-3 })
    for (let round = 0; round < 100; round++) await meet(swarm)
    const { host } = swarm.peers[0]!
    const expected = host.initial.map((value, i) =>
      swarm.peers.reduce((sum, peer) => sum + peer.host.own[i]! / 3, value),
    )
    t.true(furthest(host.values, host.initial) > 0.01)
    for (const peer of swarm.peers) {
      t.true(furthest(peer.host.values, host.values) < 1e-6)
      const error = furthest(peer.host.values, expected)
      t.true(error < most, String(error))
    }
    await swarm.stop()
  })
}

for (const [name, create] of Object.entries({ 'local SGD': localSgd, DiLoCo: diloco })) {
  test(`${name}: a late peer costs one exact round, and all hold the same again`, async t => {
    const factory = create({ every: 1, timeout: 20, compressor: 'top-k', fraction: 0.01 })
    const swarm = await averagingSwarm({ peers: 4, groups: [LENGTH], factory, initial: alike, known: 3 })
    const { counters } = swarm.peers[0]!.averager
    const bytes = async (known: number) => {
      const before = counters.bytesSent
      await meet(swarm, known)
      return counters.bytesSent - before
    }
    const whole = 4 * LENGTH
    for (let round = 0; round < 3; round++) t.true((await bytes(3)) < 0.3 * whole)
    swarm.introduce()
    t.true((await bytes(4)) > whole)
    for (let round = 0; round < 3; round++) {
      for (const { host } of swarm.peers) t.true(furthest(host.values, swarm.peers[0]!.host.values) < 1e-6)
      const before = swarm.peers[0]!.host.values.slice()
      t.true((await bytes(4)) < 0.4 * whole)
      // With another reference than the exact mean, most values would be lost.
      t.true(furthest(swarm.peers[0]!.host.values, before) < 0.5)
    }
    await swarm.stop()
  })
}
