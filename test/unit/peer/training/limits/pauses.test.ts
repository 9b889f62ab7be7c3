import test from 'ava'
import { consensusDistance } from '../../../../../src/core/vectors/vector.ts'
import { tinySpecification } from '../../../../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../../../../support/tiny-text.ts'
import { trainVirtualSwarm, type VirtualSwarm, type VirtualSwarmInit } from '../../../../support/virtual-swarm.ts'

const text = tinyTextFile(processFolder())
const STEPS = 120

/** A step takes 100 ms. The lowest id keeps the centre of the algorithms that have one. */
const train = (changes: object, peers: VirtualSwarmInit['peers']): Promise<VirtualSwarm> =>
  trainVirtualSwarm({
    specification: tinySpecification(text, { steps: STEPS, heartbeat: { interval: 0.5, timeout: 3 }, ...changes }),
    peers: { a: {}, b: {}, c: {}, ...peers },
    links: { kind: 'lan' },
    seed: 'a',
  })

const states = (swarm: VirtualSwarm): string =>
  swarm
    .all('a', 'state')
    .map(({ state }) => state)
    .join(' ')
const longestStepMs = (swarm: VirtualSwarm, peer: string): number =>
  Math.max(...swarm.all(peer, 'step').map(({ wallMs }) => wallMs))

for (const averaging of [
  ...['pairwise', 'push-sum', 'fragments', 'easgd', 'all-reduce', 'local-sgd', 'diloco', 'choco'].map(algorithm => ({
    algorithm,
  })),
  { algorithm: 'parameter-server', serverLearningRate: 0.4, bound: 10 },
]) {
  test(`${averaging.algorithm}: a paused peer stalls nobody, is not lost, and catches up`, async t => {
    const swarm = await train({ averaging: { every: 4, ...averaging } }, { a: { pauses: [2, 9] } })
    t.regex(states(swarm), /training paused (fetching )+training lingering/)
    const own = swarm.all('a', 'step')
    t.true(own.length < STEPS - 40, `${own.length} steps`)
    t.is(own.at(-1)!.step, STEPS)
    for (const peer of 'abc') {
      t.true(longestStepMs(swarm, peer) < 1500, `${peer} waited ${longestStepMs(swarm, peer)} ms`)
      t.deepEqual(swarm.all(peer, 'warning'), [])
      t.false(swarm.all(peer, 'membership').some(({ change }) => change === 'lost'))
    }
    const [resumed, finished] = swarm.all('a', 'state').slice(-4)
    t.true(
      swarm
        .all('a', 'exchange')
        .some(({ time, outcome }) => outcome === 'ok' && time > resumed!.time && time < finished!.time),
    )
    t.true(consensusDistance(swarm.parameters) < 1e-9)
  })
}

test('a peer that starts paused delays neither the quorum nor the final mean', async t => {
  const swarm = await train({ steps: 20 }, { a: { pauses: [0, 100] } })
  t.regex(states(swarm), /^connecting paused .*training/)
  const [mean] = swarm.all('b', 'final-mean')
  t.is(mean?.peers, 2)
  t.true(mean!.time - swarm.recorded[0]!.time < 10_000)
})

test("a paused peer ends when the swarm's tokens are spent, and stays out of the mean", async t => {
  const swarm = await train({ steps: undefined, tokens: 10_000 }, { a: { pauses: [2, 100] } })
  t.regex(states(swarm), /training paused stopping stopped$/)
  t.is(swarm.all('b', 'final-mean')[0]?.peers, 2)
})

test("others train a paused peer's experts", async t => {
  const model = { layers: 1, width: 16, heads: 2, context: 16, experts: 3, route: 'token' }
  const swarm = await train(
    { model, steps: 160 },
    { a: { trains: ['expert-0'], pauses: [2, 13] }, b: { trains: ['expert-1'] }, c: { trains: ['expert-2'] } },
  )
  t.regex(states(swarm), /paused (fetching )+training/)
  t.true([...swarm.all('b', 'state'), ...swarm.all('c', 'state')].some(({ shards }) => shards?.includes('expert-0')))
  t.is(swarm.all('a', 'step').at(-1)!.step, 160)
})
