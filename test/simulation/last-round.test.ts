import test from 'ava'
import { trainSites } from '../support/virtual-sites.ts'

const SETTINGS = {
  model: { kind: 'mlp', hidden: [4] },
  batch: 4,
  heartbeat: {},
  evaluation: { every: 1000, batches: 1 },
}
const sitesOf = (ids: string) => Object.fromEntries([...ids].map(id => [id, { step: 1 }]))

test.serial('24 all-reduce sites end with one model in seconds, though one dies in the first', async t => {
  const sites = { ...sitesOf('abcdefghijklmnopqrstuvwx'), f: { step: 1, dies: 0.5, restarts: 20.5 } }
  const run = await trainSites(sites, { ...SETTINGS, steps: 8, averaging: { algorithm: 'all-reduce' } }, [10, 200])
  const ids = Object.keys(sites)
  t.is(new Set(ids.map(id => run.result(id).model)).size, 1)
  t.deepEqual(
    ids.flatMap(id => run.result(id).missing),
    [],
  )
  const lastSteps = ids.map(id => run.all(id, 'step').at(-1)!.at)
  t.true(Math.max(...lastSteps) - Math.min(...lastSteps) < 1 && run.seconds < 60)
})

for (const averaging of [
  { algorithm: 'all-reduce' },
  { algorithm: 'all-reduce', compressor: 'powersgd' },
  { algorithm: 'all-reduce', secure: true },
  { algorithm: 'local-sgd', every: 2 },
  { algorithm: 'diloco', every: 2 },
  { algorithm: 'moshpit', every: 2 },
  { algorithm: 'd-psgd', every: 2 },
])
  test.serial(`no site lingers while another is in the last round: ${JSON.stringify(averaging)}`, async t => {
    const ids = 'abcdefgh'
    const run = await trainSites(sitesOf(ids), { ...SETTINGS, steps: 2, averaging }, [10, 200])
    const lingersAt = (id: string): number => run.all(id, 'state').find(({ state }) => state === 'lingering')!.at
    const rounds = [...ids].map(id => run.all(id, 'exchange').findLast(({ at }) => at <= lingersAt(id))!)
    t.deepEqual(new Set(rounds.map(({ id, outcome }) => `${id} ${outcome}`)), new Set([`${rounds[0]!.id} ok`]))
    t.true(Math.max(...rounds.map(({ at }) => at)) <= Math.min(...[...ids].map(lingersAt)))
  })

test.serial('peers that never heard a dead one begin with those that did', async t => {
  const sites = { ...sitesOf('abcdefghijklmnopqrs'), t: { dies: 4 }, u: { joins: 5 } }
  const waiting = Object.fromEntries(Object.entries(sites).map(([id, site]) => [id, { ...site, waitsFor: 22 }]))
  const settings = { ...SETTINGS, steps: 8, sites: { pace: 'free' }, heartbeat: { timeout: 20 } }
  const run = await trainSites({ ...waiting, v: { joins: 15 } }, settings)
  const [first, last] = [run.all('a', 'step')[0]!.at, run.all('u', 'step')[0]!.at]
  t.true(first < 25 && last - first < 2, `${first} and ${last} s`)
})
