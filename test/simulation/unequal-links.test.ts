// Outages and slow links under `sparse`. Each site has digits of its own, so the accuracy on all shows a lost site.
import ava, { type ExecutionContext } from 'ava'
import { trainSites, type VirtualSite } from '../support/virtual-sites.ts'

const test = ava.serial
const STEP = 0.5
const WIDE = {
  model: { kind: 'mlp', hidden: [512] },
  optimizer: { kind: 'adamw', learningRate: 0.005 },
  heartbeat: { interval: 1, timeout: 5 },
  averaging: { algorithm: 'sparse' },
}
const TIMED = { steps: undefined, time: 100 }

/** The Mb/s of a link that needs `ratio` steps for a byte of each of the model's 57,000 parameters. */
const linkAt = (ratio: number): number => (8 * 0.057) / (ratio * STEP)

function train(ratio: number, sites: Record<string, VirtualSite>, settings: object = {}) {
  const all = Object.fromEntries([...'abc'].map(id => [id, { step: STEP, ...sites[id] }]))
  return trainSites(all, { ...WIDE, ...settings }, 10, linkAt(ratio))
}
type Run = Awaited<ReturnType<typeof train>>

const deliveryOf = (run: Run, id: string) => run.all(id, 'delivery').findLast(({ peer }) => peer === id)!.delivery
const blame = (run: Run, id: string) =>
  run.all(id, 'warning').flatMap(({ message }) => /^(\w+)'s link is much slower/.exec(message)?.[1] ?? [])

function endWithOneModel(t: ExecutionContext, run: Run) {
  for (const id of 'bc') t.deepEqual(run.parameters(id), run.parameters('a'))
}

test('after an outage on a busy link, a site is back within seconds, and its digits are learned', async t => {
  const [healthy, run] = [await train(5, {}, TIMED), await train(5, { c: { apart: [20, 55] } }, TIMED)]
  t.log(healthy.accuracy.a, run.accuracy.a, run.all('c', 'step').length)
  t.true(run.accuracy.a! > healthy.accuracy.a! - 0.1)
  t.true(run.warnings('c').includes('work-given-up'), 'it takes the model, and replays nothing')
  t.true(run.all('c', 'step').length > 185, 'the exact model would cost 20 steps')
  t.deepEqual([run.result('a').missing, blame(run, 'a')], [[], []])
  endWithOneModel(t, run)
})

for (const algorithm of ['pairwise', 'fragments']) {
  test(`under ${algorithm}, a site that the rest of the run cannot bring back is listed as missing`, async t => {
    const run = await train(8, { c: { apart: [15, 55] } }, { ...TIMED, averaging: { algorithm, every: 'auto' } })
    t.log(run.accuracy.a, run.warnings('c'))
    // These links are too slow for gossip, so the model lacks most of the other sites' digits too.
    t.true(run.accuracy.a! < 0.3)
    for (const id of 'abc') {
      t.like(run.result(id).missing, [{ peer: 'a', reason: 'not-averaged' }, { peer: 'b' }, { peer: 'c' }])
      t.regex(run.result(id).remedy!, /Slow links .*averaging\.algorithm=sparse/)
    }
  })
}

test('one slow link leaves the other sites their density, and is named', async t => {
  const slow = { uplink: linkAt(20), downlink: linkAt(20) }
  const [equal, run] = [await train(1, {}), await train(1, { c: slow })]
  t.log(equal.accuracy.a, run.accuracy.a, deliveryOf(run, 'a'), deliveryOf(run, 'c'))
  t.true(run.accuracy.a! > equal.accuracy.a! - 0.06)
  for (const id of 'ab') t.is(deliveryOf(run, id).density, deliveryOf(equal, id).density)
  t.true(deliveryOf(run, 'c').lateSteps! > 2 * deliveryOf(run, 'a').lateSteps!)
  for (const id of 'abc') t.deepEqual([[...new Set(blame(run, id))], blame(equal, id)], [['c'], []])
  endWithOneModel(t, run)
})

test('a site that only catches up is not blamed', async t => {
  const run = await train(5, { c: { joins: 30 } })
  for (const id of 'abc') t.deepEqual(blame(run, id), [])
  t.falsy(deliveryOf(run, 'c').takesMerged)
})

/** The seconds for which a site's steps waited for the network. */
const waited = (run: Run, id: string): number =>
  run.all(id, 'step').reduce((sum, { waited }) => sum + (waited?.networkMs ?? 0), 0) / 1000

test('the steps of a short run wait for a slow link, until it has carried ten bytes a parameter to each site', async t => {
  const [fast, slow] = [await train(0.05, {}, { steps: 100 }), await train(20, {}, { steps: 100 })]
  // A link needs half as long again as its rate suggests.
  const linkSeconds = 1.5 * 10 * 2 * 20 * STEP
  t.log(fast.accuracy.a, slow.accuracy.a, waited(slow, 'a'), deliveryOf(fast, 'a'), deliveryOf(slow, 'a'))
  t.is(waited(fast, 'a'), 0)
  for (const id of 'abc')
    t.true(Math.abs((100 * STEP + waited(slow, id)) / linkSeconds - 1) < 0.3, `${waited(slow, id)}`)
  t.true(deliveryOf(slow, 'a').lateSteps! < 2.5 * deliveryOf(fast, 'a').lateSteps!)
  endWithOneModel(t, slow)
})

for (const [name, ratio, sites, settings] of [
  ['the run has a deadline', 20, {}, { steps: undefined, time: 30 }],
  ['the user has set a period', 20, {}, { steps: 60, averaging: { algorithm: 'sparse', every: 2 } }],
  ['the steps leave the link enough time', 4, {}, { steps: 120 }],
  ['only one link is slow', 1, { c: { uplink: linkAt(20) } }, { steps: 60 }],
] as const) {
  test(`no step waits for a link if ${name}`, async t => {
    const run = await train(ratio, sites, settings)
    // A site whose own link is slow may stop once for its backlog, and the others then wait for that site.
    const most = 'c' in sites ? 8 : 1
    for (const id of 'abc') t.true(waited(run, id) < most, `${waited(run, id)}`)
  })
}

test('a site whose link alone is slow sends the rest of a short run after its last step, and says so', async t => {
  const run = await train(1, { c: { uplink: linkAt(30) } }, { steps: 40 })
  const waits = run.all('c', 'waiting').flatMap(({ wait }) => (wait?.reason === 'link' ? wait : []))
  t.log(waits[0], waits.at(-1), run.seconds)
  t.true(waits[0]!.delivered! < 0.7 && waits.at(-1)!.delivered! > 0.9)
  t.true(waits.every(({ waitedMs, limitMs }) => limitMs === 300_000 && waitedMs <= limitMs))
})
