import test from 'ava'
import { MurmurError } from '../../src/core/errors.ts'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { ordered } from '../support/orders.ts'
import { trainSites, type VirtualSite } from '../support/virtual-sites.ts'

const SECURE = { steps: 35, averaging: { secure: true, every: 8 }, checkpoint: { every: 10 } }
const FOUR = { a: {}, b: {}, c: {}, d: { step: 0.5 } }

const CASES: Record<string, [sites: Record<string, VirtualSite>, settings?: object]> = {
  'weights by examples': [FOUR, { sites: { weights: 'examples' } }],
  'a deadline': [FOUR, { steps: undefined, time: 15 }],
  'one corpus': [FOUR, { sites: undefined }],
  'a late fourth site': [{ ...FOUR, d: { joins: 30 } }],
  'a late fifth site': [{ ...FOUR, e: { joins: 7 } }],
  'a restart': [{ ...FOUR, b: { dies: 12, restarts: 40 } }],
  'an order to end': [{ a: ordered(11), b: ordered(11), c: ordered(11), d: { ...ordered(11), step: 0.5 } }],
  'groups of moshpit': [
    Object.fromEntries([...'abcdefghi'].map(id => [id, {}])),
    { averaging: { ...SECURE.averaging, algorithm: 'moshpit' } },
  ],
}

const unmasked = async (sites: Record<string, VirtualSite>, algorithm: string): Promise<number> =>
  (await trainSites(sites, { ...SECURE, averaging: { algorithm, every: 8 } })).accuracy.a!
const ofFour = await unmasked(FOUR, 'local-sgd')

for (const [name, [sites, settings]] of Object.entries(CASES))
  test.serial(`a secure run learns like an unmasked one, with one model and no warning: ${name}`, async t => {
    const run = await trainSites(sites, { ...SECURE, ...settings })
    const control = name.includes('moshpit') ? await unmasked(sites, 'moshpit') : ofFour
    t.log(run.accuracy.a, control)
    t.true(run.accuracy.a! > control - 0.05)
    t.true(run.seconds < 70)
    for (const id of Object.keys(sites)) {
      t.like(run.result(id), { model: run.result('a').model, finalMean: true, remedy: null })
      t.deepEqual(run.parameters(id), run.parameters('a'))
      t.deepEqual(run.warnings(id), [])
    }
  })

test.serial('three sites wait and say why, and never train', async t => {
  const run = await trainSites({ a: ordered(90), b: ordered(90), c: ordered(90) }, SECURE)
  t.deepEqual(run.all('a', 'step'), [])
  t.like(run.all('a', 'waiting').findLast(({ wait }) => wait)?.wait, { reason: 'secure-group', more: 1 })
  t.deepEqual(run.warnings('a'), ['secure-group-small'])
})

test.serial('a group that stays too small is refused', async t => {
  await t.throwsAsync(trainSites({ a: {} }, SECURE), { code: 'TOPOLOGY_IMPOSSIBLE', message: /needs 4 sites/ })
})

test.serial('a site that missed the end does not wait for those that are long gone', async t => {
  // It hears the others' heartbeats, but is in none of their later rounds.
  const ports: VirtualSite['ports'] = time => ({
    transport: inner =>
      deriveTransport(inner, {
        async open(peer, protocol, ...rest) {
          if (protocol.includes('/secure/') && time.now() > 300_000)
            throw new MurmurError({ code: 'PROTOCOL_MISMATCH', message: 'No rounds' })
          return await inner.open(peer, protocol, ...rest)
        },
      }),
  })
  const gone = { dies: 3 }
  const run = await trainSites({ ...FOUR, e: { ports }, x: gone, y: gone, z: gone }, SECURE)
  t.true(run.warnings('e').includes('secure-group-ended'))
  t.true(run.result('e').at < run.result('a').at + 60)
})
