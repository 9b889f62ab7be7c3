import test from 'ava'
import { trainSites } from '../support/virtual-sites.ts'

test('a joiner does not wait for a founder that has trained and left between two of its looks', async t => {
  const settings = { steps: 3, sites: undefined, averaging: { algorithm: 'none' } }
  // The founder looks for its quorum once a second, so one of these moments lets it end before the joiner looks again.
  for (const joins of [1, 1.25, 1.5, 1.75]) {
    const sites = { a: { step: 0.001, waitsFor: 2 }, b: { step: 0.001, waitsFor: 2, joins } }
    const { all } = await trainSites(sites, settings)
    t.is(all('b', 'step').length, 3)
    t.true(all('b', 'step')[0]!.at < 10)
  }
})
