import test from 'ava'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { RoundTrips } from '../../../../src/peer/progress/round-trips.ts'
import type { Site } from '../../../../src/peer/sites/roster.ts'

/** The sites that are named in a minute, from its third second on. */
async function named(delays: Record<string, number>): Promise<(string | undefined)[]> {
  const time = new VirtualTime()
  const trips = new RoundTrips({ clock: time, ask: peer => time.sleep(delays[peer]!) })
  const sites = Object.keys(delays).map(peer => ({ peer }) as Site)
  const look = async () => {
    const all = []
    for (; time.now() < 60_000; await time.sleep(1000)) all.push(trips.slowLink(sites))
    return [...new Set(all.slice(2))]
  }
  return await time.run(look())
}

test('a site whose answers are slow is named before the first has come, and stays so', async t => {
  t.deepEqual(await named({ b: 20, c: 14_000 }), ['c'])
})

test('equally slow links and short round trips name nobody', async t => {
  t.deepEqual([await named({ b: 3000, c: 4000 }), await named({ b: 2, c: 60 })], [[undefined], [undefined]])
})
