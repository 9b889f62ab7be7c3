import test from 'ava'
import { trainLoops, type VirtualLoop } from '../support/virtual-loops.ts'

const RATE = /learning rate \(SGD\) is 100 times that of most sites/
const free = { hasPlan: false }

const CASES: [title: string, sites: Record<string, VirtualLoop>, message: RegExp, settings?: object][] = [
  ['a rate far too high', { a: {}, b: {}, c: { rate: 100 } }, RATE],
  ['a rate too low', { a: {}, b: {}, c: { rate: 0.1 } }, /learning rate \(SGD\) is 1\/10 of/],
  ['unscaled inputs at the founder', { a: { inputs: 255 }, b: {}, c: {} }, /variance in running_var is 65,000 times/],
  [
    'a summed loss at a fast site',
    { a: { step: 2 }, b: { step: 1 }, c: { loss: 32, step: 0.02 } },
    /gradient is \d\d times/,
  ],
  ['a slow site under a deadline', { a: {}, b: {}, c: { inputs: 10, step: 2 } }, /is 100 times/, { time: 20 }],
  ['a late joiner', { a: {}, b: {}, c: { rate: 100, joins: 10 } }, RATE],
  ['a founder whose invitation is used later', { a: { rate: 100 }, b: {}, c: {}, d: { joins: 8 } }, RATE],
  ['two of five sites', { a: {}, b: { rate: 100 }, c: {}, d: { rate: 100 }, e: {} }, RATE],
  ['loops without a plan', { a: free, b: free, c: { ...free, rate: 100 } }, RATE],
]

for (const algorithm of ['pairwise', 'sparse']) {
  const train = (sites: Record<string, VirtualLoop>, settings: object = {}) =>
    trainLoops(sites, { 'averaging.algorithm': algorithm, ...settings })

  for (const [title, sites, message, settings] of CASES)
    test.serial(`${algorithm}: ${title} is named, left out, and given the model`, async t => {
      const ids = Object.keys(sites)
      const mistaken = ids.filter(id => sites[id]!.rate ?? sites[id]!.inputs ?? sites[id]!.loss)
      const careful = ids.filter(id => !mistaken.includes(id))
      const run = await train(sites, settings)
      const without = await train(Object.fromEntries(careful.map(id => [id, sites[id]!])), settings)
      t.log(run.accuracy(careful), without.accuracy(careful), run.seconds, without.seconds)
      t.true(run.accuracy(careful) > Math.max(0.7, without.accuracy(careful) - 0.05))
      t.true(run.seconds < without.seconds + 15)
      for (const id of ids) {
        const { model, missing, remedy, notSharedWith } = run.result(id)
        t.deepEqual(
          run.all(id, 'warning').map(({ reason }) => reason),
          mistaken.map(() => 'site-differs'),
        )
        t.regex(run.said(id, 'site-differs')[0]!.message, message)
        t.true(run.said(id, 'site-differs')[0]!.at < 15)
        t.is(model, run.result('a').model)
        t.deepEqual(notSharedWith, [])
        t.deepEqual(
          missing.map(({ peer, reason }) => `${peer} ${reason}`).sort(),
          mistaken.map(peer => `${peer} differs`),
        )
        t.regex(remedy!, new RegExp(`^At ${mistaken[0]}, `))
        t.deepEqual(
          run.all(id, 'report')[0]!.sites.flatMap(site => (site.missing ? site.id : [])),
          mistaken,
        )
        t.true(Math.abs(run.variance(id) - 1) < 0.01)
      }
    })

  test.serial(`${algorithm}: other classes, speeds and times of arrival are no mistake`, async t => {
    const run = await train({ a: {}, b: { step: 0.02 }, c: { rate: 3 }, d: { shift: 0 }, e: { joins: 10 } })
    for (const id of 'abcde') t.deepEqual(run.all(id, 'warning'), [])
  })

  test.serial(`${algorithm}: two sites are warned in the same words, and both count`, async t => {
    const run = await train({ a: {}, b: { inputs: 255 } })
    for (const id of 'ab') {
      t.is(run.said(id, 'site-differs').length, 1)
      t.regex(run.result(id).remedy!, /^At b, the variance in running_var .* Both still count.*local=/)
      t.deepEqual(run.result(id).missing, [])
    }
  })

  test.serial(`${algorithm}: a site that mends its mistake starts from the others' model, and counts`, async t => {
    const run = await train({ a: {}, b: {}, c: { rate: 1000, stops: 6, mends: true } })
    t.true(run.accuracy([...'abc']) > 0.85)
    for (const id of 'abc') t.like(run.result(id), { model: run.result('a').model, missing: [], remedy: null })
  })

  test.serial(`${algorithm}: an exclusion ends with its cause`, async t => {
    const run = await train({ a: {}, b: {}, c: { rate: 1000, mendsRateAt: 12 } })
    t.is(run.said('a', 'site-differs').length, 1)
    t.true(run.accuracy([...'abc']) > 0.85)
    for (const id of 'abc') t.like(run.result(id), { model: run.result('a').model, missing: [], remedy: null })
  })

  test.serial(`${algorithm}: nobody waits for a site that was left out and has gone`, async t => {
    const run = await train({ a: {}, b: {}, c: { rate: 100, stops: 6 } })
    t.true(run.seconds < 60)
    t.like(run.result('a'), { model: run.result('b').model, missing: [{ peer: 'c', reason: 'differs' }] })
  })
}

test.serial('of twelve sites, also those that do not follow the mistaken one are told', async t => {
  const run = await trainLoops({ ...Object.fromEntries([...'abcdefghijk'].map(id => [id, {}])), l: { rate: 100 } })
  for (const id of 'abcdefghijkl') {
    t.is(run.said(id, 'site-differs').length, 1)
    t.is(run.result(id).model, run.result('a').model)
  }
})

test.serial('`sites.tolerance` allows an intended difference', async t => {
  const sites = { a: {}, b: {}, c: { rate: 20 } }
  t.is((await trainLoops(sites)).said('c', 'site-differs').length, 1)
  t.deepEqual((await trainLoops(sites, { 'sites.tolerance': 50 })).all('c', 'warning'), [])
})

test.serial(
  'a site whose tolerated rate is too low to teach its classes stays in, and its data is not blamed',
  async t => {
    const run = await trainLoops({ a: {}, b: {}, c: { rate: 0.05 } }, { 'sites.tolerance': 50 })
    t.log(run.accuracy(['c']), run.accuracy(['a', 'b']))
    t.true(run.accuracy(['c']) < run.accuracy(['a', 'b']) - 0.3)
    t.deepEqual(run.said('c', 'data-not-learned'), [], 'its validation loss falls, if slowly')
    t.deepEqual(run.result('a').missing, [])
  },
)

test.serial('a secure run compares learning rates alone, and leaves nobody out', async t => {
  const secure = { 'averaging.algorithm': 'all-reduce', 'averaging.secure': true }
  const run = await trainLoops({ a: {}, b: { inputs: 10 }, c: { rate: 0.01 }, d: {} }, secure)
  t.deepEqual(
    run.said('a', 'site-differs').map(({ message }) => message.slice(0, 23)),
    ['At c, the learning rate'],
  )
  t.deepEqual(run.result('a').missing, [])
})

test.serial(
  'sites that withhold their losses send nothing that follows from them, but still check themselves',
  async t => {
    const quiet = { shareMetrics: false }
    t.deepEqual((await trainLoops({ a: quiet, b: quiet, c: { loss: 32 } })).said('c', 'site-differs'), [])
    t.is((await trainLoops({ a: {}, b: {}, c: { ...quiet, loss: 32 } })).said('a', 'site-differs').length, 1)
  },
)

test.serial('a loop without total_steps is warned on joining sites that have them', async t => {
  const run = await trainLoops({ a: {}, b: free })
  t.true(run.said('b', 'plan-unknown')[0]!.at < run.all('b', 'step')[0]!.at)
  t.deepEqual(run.said('a', 'plan-unknown'), [])
})

test.serial('all name a site with wrong labels, and the result does too', async t => {
  const right = { shift: 0, rate: 4 }
  const run = await trainLoops({ a: right, b: right, c: right, g: { shift: 1 } })
  t.regex(run.said('g', 'model-worse')[0]!.message, /check this site's labels/)
  t.deepEqual(run.said('a', 'model-worse'), [])
  for (const id of 'abcg') t.is(run.said(id, 'data-not-learned').length, 1)
  t.deepEqual(run.result('a').missing, [])
  t.regex(run.result('a').remedy!, /^At g, the validation loss is no lower/)
})

test.serial('wrong labels are named in time to remove their site', async t => {
  const right = { shift: 0, rate: 4, step: 2 }
  const run = await trainLoops({ a: right, b: right, c: right, g: { shift: 1, step: 2 } }, { 'evaluation.every': 10 })
  const { at, message } = run.said('a', 'data-not-learned')[0]!
  t.regex(message, /^At g, /)
  t.true(at < run.all('a', 'step').at(-10)!.at)
})

test.serial('a site that hardly averages, and loses in the final mean what it had learned, is missing', async t => {
  const usual = { shift: 0, rate: 4 }
  const sites = { a: usual, b: usual, c: usual, g: { shift: 1, rate: 4 } }
  const run = await trainLoops(sites, { time: 20, 'averaging.algorithm': 'pairwise', 'averaging.every': 20 })
  for (const id of 'ag') t.like(run.result(id).missing, [{ peer: 'g', reason: 'not-averaged' }])
  t.regex(run.result('a').remedy!, /averaging\.algorithm=sparse/)
  t.regex(run.said('g', 'model-worse')[0]!.message, /could not average enough with the others/)
})
