import test from 'ava'
import { consensusDistance } from '../../../src/core/vectors/vector.ts'
import { tinySpecification } from '../../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../../support/tiny-text.ts'
import { trainVirtualSwarm } from '../../support/virtual-swarm.ts'

const text = tinyTextFile(processFolder())
const STEPS = 80
const PEERS = { a: { region: 'east' }, b: { region: 'east' }, c: { region: 'west' } }

/** Three peers in two regions that train under an algorithm. */
const train = (averaging: object) =>
  trainVirtualSwarm({
    specification: tinySpecification(text, { averaging, steps: STEPS, heartbeat: { interval: 1, timeout: 10 } }),
    peers: PEERS,
    links: { kind: 'lan' },
    seed: 'a',
  })

/** The same every time, so that once is enough. */
let alone: ReturnType<typeof train> | undefined

const algorithms = [
  { algorithm: 'sparta', every: 1, fraction: 0.2 },
  { algorithm: 'push-sum', every: 4 },
  { algorithm: 'easgd', every: 2 },
  { algorithm: 'parameter-server', every: 2, serverLearningRate: 0.4 },
  { algorithm: 'parameter-server', every: 2, serverLearningRate: 0.4, bound: 20, codec: 'int8' },
  { algorithm: 'parameter-server', every: 2, serverLearningRate: 0.4, compressor: 'top-k', fraction: 0.1 },
  { algorithm: 'all-reduce', compressor: 'top-k', fraction: 0.1 },
  { algorithm: 'diloco', every: 10, codec: 'int4', compressor: 'random-k', fraction: 0.2, outerMomentum: 0 },
  { algorithm: 'fragments', every: 2, weight: 0.5 },
]

for (const averaging of algorithms) {
  test(`peers of a run average by ${JSON.stringify(averaging)}`, async t => {
    alone ??= train({ algorithm: 'none' })
    const together = await train(averaging)
    for (const peer of Object.keys(PEERS)) {
      const evaluations = together.all(peer, 'evaluation')
      t.true(evaluations.at(-1)!.loss < evaluations[0]!.loss - 0.5)
      t.deepEqual(together.all(peer, 'warning'), [])
      t.true(together.all(peer, 'exchange').filter(({ outcome }) => outcome === 'ok').length > 3)
    }
    const [distance, without] = [together, await alone].map(({ parameters }) => consensusDistance(parameters))
    t.true(distance! < without! / 2, `${distance} against ${without} alone`)
  })
}

test('peers average inside their region, its leader sometimes with another', async t => {
  const swarm = await train({ every: 2, topology: { kind: 'regions', every: 3 } })
  const partners = (peer: string) =>
    new Set(
      swarm
        .all(peer, 'exchange')
        // The mean of all at the end is an exchange of rounds, and crosses regions.
        .filter(({ role, id }) => role === 'initiator' && !id.startsWith('round-'))
        .map(({ partner }) => partner),
    )
  t.deepEqual(partners('a'), new Set(['b', 'c']))
  t.deepEqual(partners('b'), new Set(['a']))
  t.deepEqual(partners('c'), new Set(['a']))
})
