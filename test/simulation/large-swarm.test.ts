import test from 'ava'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { peerLimit } from '../../src/run/specification/peer-limit.ts'
import { trainSites, type VirtualSite } from '../support/virtual-sites.ts'

const ids = [...'abcdefghijklmnopqrstuvwx']
const SETTINGS = { steps: 12, batch: 4, heartbeat: {}, evaluation: { batches: 1 } }

/** 24 sites, of which each deals with six. */
async function swarm(odd: Record<string, VirtualSite>, settings = {}) {
  const run = await trainSites(Object.fromEntries(ids.map(id => [id, { step: 1, ...odd[id] }])), {
    ...SETTINGS,
    ...settings,
  })
  const ended = ids.filter(id => !odd[id]?.dies && !odd[id]?.sleeps)
  return { ...run, ended, models: new Set(ended.map(id => run.result(id).model)).size }
}

test.serial('all sites name one that never came back, though only its neighbours waited for it', async t => {
  const { models, ended, result, warnings, all } = await swarm({ x: { dies: 6 } })
  t.is(models, 1)
  t.true(ended.filter(id => warnings(id).includes('site-away')).length <= 10)
  for (const id of ended) {
    t.deepEqual(
      result(id).missing.map(({ peer }) => peer),
      ['x'],
    )
    t.is(all(id, 'report')[0]!.sites.filter(({ after }) => after).length, 23)
  }
})

test.serial('free peers wait for a straggler, and their mean survives a death and a silent member', async t => {
  const { models, result } = await swarm(
    { v: { sleeps: [100, 400] }, w: { dies: 121.5 }, x: { step: 10 } },
    { sites: { pace: 'free' } },
  )
  t.is(models, 1)
  t.true(result('a').finalMean && result('a').at < 200)
})

test.serial('a run refuses peers beyond its limit', async t => {
  const joining = trainSites({ a: {}, b: {}, c: { joins: 8 } }, { limits: { peers: 2 } })
  await t.throwsAsync(joining, { message: 'This run takes at most 2 peers, not 3, because its `limits.peers` says so' })
  const runs = ['', 'averaging: {algorithm: sparse}', 'averaging: {secure: true}', '{sites: {}, limits: {peers: 5000}}']
  t.deepEqual(
    runs.map(yaml => peerLimit(parseSpecification(yaml)).most),
    [256, 64, 64, 1024],
  )
})
