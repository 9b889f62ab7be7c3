import test from 'ava'
import { trainSites, type VirtualSite } from '../support/virtual-sites.ts'

const fragments = (more = {}) => ({ algorithm: 'fragments', every: 'auto', ...more })

/** The bytes of gossip that the busiest of so many equal sites receives, and the number of models at the end. */
async function swarmOf(count: number) {
  const ids = Array.from({ length: count }, (_, i) => `s${String(i).padStart(2, '0')}`)
  const settings = { steps: 16, batch: 4, heartbeat: {}, evaluation: { batches: 1 }, averaging: fragments() }
  const { traffic, result, all } = await trainSites(Object.fromEntries(ids.map(id => [id, { step: 1 }])), settings)
  const partners = ids.map(id => new Set(all(id, 'exchange').flatMap(({ weight, partner }) => (weight ? partner : []))))
  return {
    received: ids.map(id => traffic(id).published.received),
    models: new Set(ids.map(id => result(id).model)).size,
    leastPartners: Math.min(...partners.map(({ size }) => size)),
  }
}

test.serial('32 sites end with one model, and each receives at most twice the bytes that one of 8 does', async t => {
  const [small, large] = [await swarmOf(8), await swarmOf(32)]
  t.log({ small: Math.min(...small.received), large: Math.max(...large.received) })
  t.like(small, { models: 1, leastPartners: 7 })
  t.is(large.models, 1)
  t.true(large.leastPartners >= 5)
  t.true(Math.max(...large.received) <= 2 * Math.min(...small.received))
})

test.serial('sites with different digits learn as much through gossipsub as in pairs', async t => {
  const train = async (averaging: object) =>
    (
      await trainSites(
        { a: {}, b: {}, c: {} },
        { steps: 100, optimizer: { kind: 'adamw', learningRate: 0.02 }, schedule: { warmup: 5 }, averaging },
      )
    ).accuracy.a!
  const [pairs, gossipsub] = [await train({ algorithm: 'pairwise' }), await train(fragments())]
  t.log({ pairs, gossipsub })
  t.true(gossipsub > pairs - 0.03)
})

test.serial("a slow site's shards are fresh, although its step counter falls behind", async t => {
  const staleness = { policy: 'bounded', bound: 2 }
  const settings = { steps: undefined, time: 20, averaging: fragments({ staleness }) }
  const { all } = await trainSites({ a: {}, b: {}, c: { step: 1 } }, settings)
  const ofSlow = all('a', 'exchange').filter(({ role, partner }) => role === 'initiator' && partner === 'c')
  t.true(all('a', 'step').at(-1)!.step > 4 * all('c', 'step').at(-1)!.step)
  t.true(ofSlow.length > 8)
  t.deepEqual(new Set(ofSlow.map(({ outcome }) => outcome)), new Set(['ok']))
  const ofFast = all('c', 'exchange').filter(({ role, partner }) => role === 'initiator' && partner === 'a')
  t.deepEqual(new Set(ofFast.map(({ outcome }) => outcome)), new Set(['ok']))
})

for (const algorithm of ['pairwise', 'fragments'])
  test.serial(`${algorithm}: the result names the sites whose updates a bound has refused, and the bound`, async t => {
    const sites: Record<string, VirtualSite> = { a: { step: 0.1 }, b: { step: 0.1 } }
    const averaging = { algorithm, every: 2, staleness: { policy: 'bounded', bound: 1 } }
    const { all, result } = await trainSites(sites, { steps: 400, batch: 4, averaging }, 300)
    const exchanges = all('a', 'exchange').filter(({ role }) => role === 'initiator')
    const refused = exchanges.filter(({ outcome }) => outcome === 'too-stale' || outcome === 'too-far').length
    const setting = 'averaging.staleness={policy: bounded, bound: 1}'
    const warning = all('a', 'warning').find(({ reason }) => reason === 'updates-refused')!
    t.true(warning.message.startsWith(`${setting} refused most updates of b (${refused} of `), warning.message)
    t.true(result('a').missing.some(({ peer, reason }) => peer === 'b' && reason === 'not-averaged'))
    t.true(result('a').remedy!.includes(setting))
  })

test.serial('random neighbours are drawn anew, cost as much as a ring, and mix both ways', async t => {
  const ids = [...'abcdefgh']
  const train = async (topology: unknown) => {
    const settings = { steps: 40, batch: 4, evaluation: { batches: 1 }, averaging: fragments({ every: 2, topology }) }
    const { all, traffic, result } = await trainSites(Object.fromEntries(ids.map(id => [id, {}])), settings)
    const mixed = (id: string) => all(id, 'exchange').filter(({ weight, shard }) => weight > 0 && shard !== '*')
    const count = (id: string, other: string) => mixed(id).filter(({ partner }) => partner === other).length
    const sum = (of: (id: string) => number) => ids.reduce((total, id) => total + of(id), 0)
    return {
      models: new Set(ids.map(id => result(id).model)).size,
      partners: Math.min(...ids.map(id => new Set(mixed(id).map(({ partner }) => partner)).size)),
      mixed: sum(id => mixed(id).length),
      oneSided: sum(id => sum(other => Math.max(0, count(id, other) - count(other, id)))),
      bytes: sum(id => traffic(id).published.received),
    }
  }
  const [ring, drawn] = [await train('ring'), await train({ kind: 'random-neighbours', degree: 2 })]
  t.log({ ring, drawn })
  t.like(ring, { models: 1, partners: 2 })
  t.is(drawn.models, 1)
  t.true(drawn.partners >= 5)
  t.true(drawn.mixed > 0.8 * ring.mixed && drawn.bytes < 1.2 * ring.bytes)
  t.true(drawn.oneSided < 0.05 * drawn.mixed)
})
