import ava, { type ExecutionContext } from 'ava'
import { trainSites } from '../support/virtual-sites.ts'

const test = ava.serial
const UNEQUAL = { a: { step: 0.02 }, b: { step: 0.1 }, c: { step: 0.4 } }
const equal = await trainSites({ a: {}, b: {}, c: {} })
const LINGER = 600

function endAlike(t: ExecutionContext, run: typeof equal, { within = 0.06, sites = ['a', 'b', 'c'] } = {}) {
  t.log(
    run.accuracy,
    run.seconds,
    sites.map(id => run.warnings(id).join()),
  )
  t.true(run.accuracy.a! > equal.accuracy.a! - within)
  for (const id of sites) {
    const { model, sharedWith, missing } = run.result(id)
    t.is(model, run.result('a').model)
    t.is(sharedWith.filter(({ peer }) => sites.includes(peer)).length, sites.length - 1)
    t.false(missing.some(({ peer }) => sites.includes(peer)))
  }
}

test('equal sites learn each other’s classes without a warning', t => {
  endAlike(t, equal)
  t.true(equal.accuracy.a! > 0.7)
  t.deepEqual(equal.warnings('a'), [])
  t.is(equal.result('a').remedy, null)
})

test('with the pooled second moment, gossip comes closer to all-reduce at the same rate', async t => {
  const accuracy = async (averaging: object) =>
    (await trainSites({ a: {}, b: {}, c: {} }, { averaging, optimizer: { kind: 'adamw', learningRate: 0.003 } }))
      .accuracy.a!
  const [local, pooled, summed] = [
    await accuracy({}),
    await accuracy({ secondMoment: 'pooled' }),
    await accuracy({ algorithm: 'all-reduce' }),
  ]
  t.log({ local, pooled, summed })
  t.true(pooled - local > Math.max(0.02, (summed - local) / 4))
})

test('clipping does not outvote the site whose digits no other has', async t => {
  const sites = { a: { partition: 0 }, b: { partition: 0 }, c: { partition: 0 }, odd: { partition: 1 } }
  const accuracy = async (gradientClip: number) =>
    (await trainSites(sites, { gradientClip, optimizer: { kind: 'adamw', learningRate: 0.01 } })).accuracy.a!
  const [clipped, unclipped] = [await accuracy(0.1), await accuracy(0)]
  t.log({ clipped, unclipped })
  t.true(clipped > unclipped - 0.04)
})

test('speeds of 20 to 1 give as good a model, and the fast site names the slow one', async t => {
  const run = await trainSites(UNEQUAL)
  endAlike(t, run)
  const halfway = run.all('a', 'progress').find(({ done }) => done > 0.5)!
  t.like(halfway, { slowest: { name: 'c', isAway: false }, mostlyWaits: true })
  t.true(Math.abs(halfway.at + halfway.millisecondsLeft! / 1000 - run.seconds) < 0.1 * run.seconds)
})

test('the same sites forget each other if they run freely', async t => {
  const run = await trainSites(UNEQUAL, { sites: { pace: 'free' } })
  t.log(run.accuracy)
  t.true(run.accuracy.c! < equal.accuracy.a! - 0.2)
  t.true(run.warnings('a').includes('final-mean-missed'))
})

test('with a deadline nobody waits, whatever the dates, and speed buys no influence', async t => {
  const run = await trainSites({ ...UNEQUAL, b: { step: 0.1, clockOffset: 86_400 } }, { steps: undefined, time: '1m' })
  endAlike(t, run, { within: 0.1 })
  t.true(run.all('a', 'step').length > 15 * run.all('c', 'step').length)
  for (const id of 'abc') t.true(Math.abs(run.all(id, 'step').at(-1)!.at - run.all(id, 'step')[0]!.at - 60) < 2)
})

test('a budget of tokens ends all sites together, even at 40 to 1', async t => {
  const run = await trainSites(
    { ...UNEQUAL, b: { step: 0.02 }, c: { step: 0.8 } },
    { steps: undefined, tokens: 300_000 },
  )
  endAlike(t, run, { within: 0.12 })
  t.true(Math.abs(run.all('a', 'step').at(-1)!.at - run.all('c', 'step').at(-1)!.at) < 5)
})

test('a site that sleeps near the end is awaited', async t => {
  const run = await trainSites({ a: {}, b: {}, c: { sleeps: [35, 155] } })
  endAlike(t, run)
  t.true(run.warnings('a').includes('site-away'))
})

test('a site that sleeps under a deadline takes the others’ model and trains on', async t => {
  const run = await trainSites({ a: {}, b: {}, c: { sleeps: [15, 40] } }, { steps: undefined, time: 100 })
  endAlike(t, run)
  t.true(run.all('c', 'state').some(({ state }) => state === 'fetching'))
})

test('a site that crashes goes on where the others wait, not at its checkpoint', async t => {
  const run = await trainSites({ a: {}, b: {}, c: { dies: 28, restarts: 100 } })
  endAlike(t, run)
  t.true(run.all('c', 'step').length <= 200)
})

test('a site that stays away is awaited once, and then named as missing', async t => {
  const run = await trainSites({ a: {}, b: {}, c: { dies: 15 } })
  endAlike(t, run, { within: 0.25, sites: ['a', 'b'] })
  t.true(run.seconds > LINGER && run.seconds < LINGER + 2 * equal.seconds)
  t.deepEqual(run.result('a').missing, [{ peer: 'c', name: 'c', reason: 'absent' }])
  t.regex(run.result('a').remedy!, /--round 2, and bring a site back sooner or raise --linger/)
})

test('a site that returns after the others have gone on counts again', async t => {
  const run = await trainSites({ a: {}, b: {}, c: { step: 0.8, dies: 6, restarts: LINGER + 12 } }, {}, 150)
  endAlike(t, run)
  t.true(run.warnings('a').includes('site-dropped'))
})

test('sites that take turns remember each other, and say that they share no model', async t => {
  const run = await trainSites({ a: { dies: 20, restarts: 30 }, b: { dies: 20, restarts: 1000 } })
  for (const [id, other] of ['ab', 'ba']) {
    t.like(run.result(id!), { finalMean: false, missing: [{ peer: other }], notSharedWith: [{ peer: other }] })
    t.true(run.warnings(id!).includes('final-mean-missed'))
  }
})

test('fast sites on slow links wait for exchanges', async t => {
  const fast = { step: 0.001 }
  const run = await trainSites({ a: fast, b: fast, c: fast }, {}, 200)
  endAlike(t, run, { within: 0.15 })
  t.true(run.all('a', 'exchange').length >= 19)
})

test('two distant sites wait for about one exchange in each twentieth of the run', async t => {
  const run = await trainSites({ a: { step: 0.05 }, b: { step: 0.05 } }, { steps: 100 }, 150)
  const { length } = run.all('a', 'exchange')
  t.true(length >= 17 && length < 35, `${length}`)
})

test('a late site trains for the rest of the run', async t => {
  const run = await trainSites({ a: {}, b: {}, c: { joins: 10 } })
  endAlike(t, run)
  t.true(run.all('c', 'step').length > 120)
})

test('a site that comes too late is told so, as are the others', async t => {
  const run = await trainSites({ a: {}, b: {}, c: { joins: 38 } })
  t.true(run.warnings('c').includes('joined-late'))
  for (const id of 'ac')
    t.like(run.result(id), { model: run.result('b').model, missing: [{ peer: 'c', reason: 'late' }] })
})

test('epochs follow the largest site at every site', async t => {
  const run = await trainSites({ a: {}, b: {}, c: {} }, { steps: 10, sites: { epochs: 1 } })
  const steps = [...'abc'].map(id => run.all(id, 'step').length)
  t.is(new Set(steps).size, 1)
  t.true(steps[0]! > 5400 / 3 / 32)
  t.true(run.all('a', 'step')[20]!.learningRate > 0.02, 'the schedule is as long')
})

test('synchronous sites wait for one that restarts', async t => {
  const run = await trainSites(
    { a: {}, b: {}, c: { dies: 28, restarts: 100 } },
    { averaging: { algorithm: 'local-sgd', every: 5 } },
  )
  endAlike(t, run, { within: 0.22 })
  for (const id of 'ab') {
    const times = run.all(id, 'step').map(({ at }) => at)
    t.false(
      times.some(at => at > 40 && at < 100),
      'it makes no step meanwhile',
    )
    t.true(times.filter(at => at > 100).length >= 40, 'and the rest with the other site')
  }
})

test('an all-reduce site that restarts gets the optimizer too, and so makes the same steps', async t => {
  const run = await trainSites(
    { a: {}, b: { dies: 6, restarts: 12 } },
    { steps: 40, averaging: { algorithm: 'all-reduce' } },
  )
  t.true(run.all('b', 'step').filter(({ at }) => at > 12).length > 10)
  t.is(run.all('a', 'final-mean')[0]!.distance, 0)
})

test('weighed by examples, a boundless claim leaves the others in the model', async t => {
  const run = await trainSites({ a: {}, b: {}, c: {}, d: { attack: 'false-size' } }, { sites: { weights: 'examples' } })
  endAlike(t, run, { within: 0.25 })
  for (const id of 'abc') {
    const said = run.all(id, 'warning').filter(({ reason }) => reason === 'weight-dominant')
    t.is(said.length, 1)
    t.regex(said[0]!.message, /^d reports 1000000000000 examples/)
  }
})

test('sites of ordinary sizes are weighed by examples without a warning', async t => {
  const run = await trainSites({ a: {}, b: {}, c: {} }, { sites: { weights: 'examples' }, steps: 20 })
  t.deepEqual(run.warnings('a'), [])
})

for (const attack of [
  'stalling',
  'rushing',
  'false-moments',
  'false-size',
  'stale-replay',
  'collusion',
  'scaling',
] as const) {
  test(`${attack} neither holds nor ruins the honest sites`, async t => {
    const run = await trainSites({ a: {}, b: {}, c: {}, d: { attack } })
    endAlike(t, run, { within: 0.12 })
    t.is(run.all('a', 'step').length, 200)
    t.true(run.seconds < (attack === 'stalling' ? LINGER : 0) + 2 * equal.seconds)
  })
}
