import test from 'ava'
import { FEATURES, type Feature } from '../../src/core/combinations/features.ts'
import { findingsOf } from '../lives/checks.ts'
import { ALLOWED, coverPairs, featuresOf, NOT_DRAWN, pairsOf, titleOf } from '../lives/learning/combinations.ts'
import { learn } from '../lives/learning/learning.ts'
import { judgeTroubles } from '../lives/learning/troubles.ts'
import type { Life } from '../lives/life.ts'
import { Play } from '../lives/play.ts'
import { trainSites } from '../support/virtual-sites.ts'

// Each of these has hidden a fault. `node test/lives/learning/main.ts <seed>` draws other combinations.
const drawn = coverPairs(0, [
  'pairwise stages unmasked equal built-in slow',
  'pairwise stages unmasked equal built-in sleeping',
  'pairwise whole unmasked equal built-in slow',
  'all-reduce whole unmasked equal built-in restarted',
  'pairwise whole unmasked examples built-in restarted',
  'pairwise stages unmasked equal built-in restarted',
  'pairwise whole unmasked equal loop late',
])

test('every allowed pair of choices is drawn, and every feature that concerns other peers', t => {
  t.deepEqual(new Set(drawn.flatMap(pairsOf)).size, new Set(ALLOWED.flatMap(pairsOf)).size)
  const undrawn = Object.keys(FEATURES).filter(feature => !drawn.some(each => featuresOf(each)[feature as Feature]))
  t.deepEqual(undrawn.sort(), NOT_DRAWN.toSorted())
})

test.serial('a site whose own class is lost to an outage or a slow link is named', async t => {
  const troubles = ['an early outage', 'its slow link']
  t.deepEqual((await judgeTroubles('pairwise', 'time', { troubles })).findings, [])
})

for (const combination of drawn)
  test.serial(`every site counts: ${titleOf(combination)}`, async t => {
    t.deepEqual((await learn(combination)).findings, [])
  })

// What a score cannot show needs the model that marks whose steps it holds.
const site = { step: 1, examples: 100 }
const MARKED: Record<string, Partial<Life>> = {
  'a site without a gradient hides nobody': { faults: [{ kind: 'empty', sites: 'd', at: 15, to: 15 }] },
  'a large site does not dominate a sum': { sites: { a: { step: 1, examples: 900 }, b: site, c: site, d: site } },
  'a rollback resets all optimizers': { faults: [{ kind: 'rollback', sites: 'a', at: 40, to: 40 }] },
}

for (const [title, changes] of Object.entries(MARKED))
  test.serial(`under masks, ${title}`, async t => {
    const plan = { seed: 0, length: 100_000, hasDeadline: false, checkpointEvery: 10, hasSmallStore: false }
    const sites = { a: site, b: site, c: site, d: site }
    const life: Life = { ...plan, algorithm: 'all-reduce', isMasked: true, sites, faults: [], ...changes }
    t.deepEqual(findingsOf(await new Play(life).run()), {})
  })

test.serial('a joiner waits with the founder, also while that is silent', async t => {
  const { all } = await trainSites(
    { a: { waitsFor: 3, sleeps: [10, 35] }, b: { joins: 1 }, c: { joins: 50 } },
    { steps: 20 },
  )
  t.true(all('b', 'step')[0]!.at > 50)
})
