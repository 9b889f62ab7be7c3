import test from 'ava'
import { trainSites } from '../support/virtual-sites.ts'

test('a peer of a shared corpus that vanishes before the end has its row in the report', async t => {
  const run = await trainSites({ a: {}, volunteer: { dies: 8 } }, { sites: undefined, steps: 100 })
  const { sites } = run.all('a', 'report')[0]!
  t.like(sites, [{ id: 'a' }, { id: 'volunteer', missing: null }])
  t.true(sites[1]!.share! > 0.15 && sites[0]!.share! < 0.85)
})
