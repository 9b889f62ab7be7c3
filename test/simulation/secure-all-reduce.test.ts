import test from 'ava'
import { MurmurError } from '../../src/core/errors.ts'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { ordered } from '../support/orders.ts'
import { trainSites, type VirtualSite } from '../support/virtual-sites.ts'

const averaging = { algorithm: 'all-reduce', secure: true }
const SECURE = { steps: 35, averaging, checkpoint: { every: 10 } }
const FOUR = { a: {}, b: {}, c: {}, d: { step: 0.5 } }

const CASES: Record<string, [sites: Record<string, VirtualSite>, settings?: object, megabits?: number]> = {
  'a fast link': [FOUR],
  'a slow link': [FOUR, {}, 0.5],
  'weights by examples': [FOUR, { sites: { weights: 'examples' } }],
  'a deadline': [FOUR, { steps: undefined, time: 20 }],
  'one corpus': [FOUR, { sites: undefined }],
  'a late fourth site': [{ ...FOUR, d: { joins: 30 } }],
  'a late fifth site': [{ ...FOUR, e: { joins: 7 } }],
  'a restart': [{ ...FOUR, b: { dies: 12, restarts: 40 } }],
  'an order to end': [{ a: ordered(18), b: ordered(18), c: ordered(18), d: { ...ordered(18), step: 0.5 } }],
  'no masks': [FOUR, { averaging: { algorithm: 'all-reduce', compressor: 'powersgd' } }],
}

const exact = (await trainSites(FOUR, { ...SECURE, averaging: { algorithm: 'all-reduce' } })).accuracy.a!

for (const [name, [sites, settings, megabits]] of Object.entries(CASES))
  test.serial(`summed gradients learn like exact ones, with one model and no warning: ${name}`, async t => {
    const run = await trainSites(sites, { ...SECURE, ...settings }, 10, megabits)
    t.log(run.accuracy.a, exact, run.seconds)
    t.true(run.accuracy.a! > exact - 0.04)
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
  t.true(run.warnings('e').includes('final-mean-missed'))
  t.true(run.result('e').at < run.result('a').at + 60)
})

test.serial('steps that are repeated without one site take other batches', async t => {
  const again = { dies: 4, restarts: 6 }
  const run = await trainSites(
    { a: again, b: again, c: again, d: again, e: { dies: 4 } },
    { ...SECURE, sites: undefined, checkpoint: { every: 100 } },
  )
  for (const id of 'abcd') {
    const repeated = [...Map.groupBy(run.all(id, 'step'), ({ step }) => step).values()].find(steps => steps.length > 1)!
    t.not(repeated[0]!.loss, repeated[1]!.loss)
  }
})

for (const secure of [true, false])
  test.serial(
    `a site whose step outlasts the timeout is awaited by name, ${secure ? 'with' : 'without'} masks`,
    async t => {
      const sites = { a: { step: 5 }, b: { step: 5 }, c: { step: 5 }, d: { step: 150 } }
      const settings = { steps: 3, averaging: { ...averaging, secure }, heartbeat: { interval: 10, timeout: 40 } }
      const run = await trainSites(sites, settings)
      for (const id of 'abc') {
        const awaited = run.all(id, 'waiting').flatMap(({ wait }) => wait?.sites.map(({ peer }) => peer) ?? [])
        t.deepEqual([...new Set(awaited)], ['d'])
        t.deepEqual([run.warnings(id), run.result(id).missing], [[], []])
        t.deepEqual(
          run
            .all(id, 'report')
            .at(-1)!
            .sites.map(({ steps }) => steps),
          [3, 3, 3, 3],
        )
      }
    },
  )

test.serial('a link that stalls for some seconds costs no step', async t => {
  const run = await trainSites(
    { ...FOUR, b: { apart: [12, 27] } },
    { ...SECURE, heartbeat: { interval: 2, timeout: 40 } },
  )
  t.deepEqual(
    run
      .all('a', 'report')
      .at(-1)!
      .sites.map(({ steps }) => steps),
    [35, 35, 35, 35],
  )
})

test.serial('the wait for a slow site is bounded, and steps without a sum count for nobody', async t => {
  const run = await trainSites(
    { ...FOUR, d: { step: 2500 } },
    { ...SECURE, steps: 3, heartbeat: { interval: 30, timeout: 120 } },
  )
  t.true(run.all('a', 'step')[0]!.at < 900)
  t.like(
    run
      .all('a', 'report')
      .at(-1)!
      .sites.find(({ id }) => id === 'a'),
    { steps: 0, missing: 'not-averaged' },
  )
})
