import test from 'ava'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { trainSites, type VirtualSite } from '../support/virtual-sites.ts'

const CLOSED = { isFirewalled: true }

for (const algorithm of ['sparse', 'pairwise'])
  test.serial(`with one open port, ${algorithm} learns as with all`, async t => {
    const settings = { steps: 60, averaging: { algorithm } }
    const control = await trainSites({ a: {}, b: {}, c: {} }, settings)
    const run = await trainSites({ a: {}, b: CLOSED, c: CLOSED }, settings)
    t.log(run.accuracy.b, control.accuracy.b)
    t.true(run.accuracy.b! > control.accuracy.b! - 0.05)
    t.true(run.all('b', 'exchange').some(({ partner, outcome }) => partner === 'c' && outcome === 'ok'))
    t.like(run.result('b'), { model: run.result('c').model, missing: [] })
    t.deepEqual(run.warnings('b'), [])
  })

test.serial('sites that hear of each other but find no way are named', async t => {
  const without = (other: string): VirtualSite => ({
    ...CLOSED,
    ports: () => ({
      transport: inner =>
        deriveTransport(inner, { open: (peer, ...rest) => inner.open(peer === other ? 'nobody' : peer, ...rest) }),
    }),
  })
  const run = await trainSites({ a: {}, b: without('c'), c: without('b') }, { steps: 5 })
  const said = (id: string) => run.all(id, 'warning').filter(({ reason }) => reason === 'unreachable')
  t.deepEqual([said('a').length, said('b').length, said('c').length], [0, 1, 1])
  t.regex(said('b')[0]!.message, /^c is in the run.*murmur bootstrap/)
  // The site in the middle reaches both, and learns of the missing path from their reports.
  for (const id of 'abc') t.regex(run.result(id).remedy!, /no path between b and c\. Open a TCP port/, id)
})

test.serial("the founder's --wait-for holds a joiner until the last site comes, or the founder gives up", async t => {
  const early = { a: { waitsFor: 3 }, b: { joins: 1 } }
  for (const [sites, begins] of [
    [{ ...early, c: { joins: 30 } }, 30],
    [early, 60],
  ] as const) {
    const run = await trainSites(sites, { steps: undefined, time: 4 })
    for (const id of Object.keys(sites)) {
      const { at } = run.all(id, 'step')[0]!
      t.true(at > begins && at < begins + 5, `${id} began at ${at}`)
    }
  }
})
