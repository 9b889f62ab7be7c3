import test from 'ava'
import { trainSites } from '../support/virtual-sites.ts'

const BOUND = 4

/** The exchanges of three sites, of which one is slower, on links with this latency. */
async function exchangesOf(algorithm: string, latency: number) {
  const averaging = { algorithm, every: 5, aggregation: 'mean', staleness: { policy: 'bounded', bound: BOUND } }
  const sites = { a: { step: 0.02 }, b: { step: 0.02 }, c: { step: 0.03 } }
  const { all } = await trainSites(sites, { steps: 60, batch: 4, evaluation: { batches: 1 }, averaging }, latency)
  const exchanges = Object.keys(sites).flatMap(id => all(id, 'exchange'))
  const initiated = exchanges.filter(({ role, shard }) => role === 'initiator' && shard !== '*')
  return {
    applied: initiated.filter(({ outcome }) => outcome === 'ok').map(({ staleness }) => staleness),
    refused: initiated.filter(({ outcome }) => outcome === 'too-stale').length,
  }
}

for (const algorithm of ['pairwise', 'sparta', 'fragments'])
  test.serial(`${algorithm} applies no update beyond the bound, and refuses none on a fast link`, async t => {
    const [near, middle, far] = [
      await exchangesOf(algorithm, 2),
      await exchangesOf(algorithm, 25),
      await exchangesOf(algorithm, 50),
    ]
    t.log(JSON.stringify({ near, middle, far }))
    t.true(near.applied.length > 10)
    t.is(near.refused, 0)
    t.true(far.refused > 0)
    t.true(Math.max(...near.applied, ...middle.applied, ...far.applied) <= BOUND)
  })
