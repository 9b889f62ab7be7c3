import test from 'ava'
import { trainLoops, type VirtualLoop } from '../support/virtual-loops.ts'

const KEPT = { read: async () => undefined, writeBest: async () => {} }

/** A loop that trains as usual, and whose validation loss is a function of its step. */
function validating(lossAt: (step: number) => number, more: VirtualLoop = {}): VirtualLoop {
  let reached = 0
  return {
    kept: KEPT,
    shift: 0,
    wrap: loop => ({
      ...loop,
      evaluate: () => lossAt(reached),
      run: (steps, onStep, signal) =>
        loop.run(
          steps,
          step => {
            reached = step.step
            onStep(step)
          },
          signal,
        ),
    }),
    ...more,
  }
}

const dipping = (step: number): number => (step < 10 ? 3 - step / 5 : 1 + (step - 10) / 50)
const falling = (step: number): number => 6 - step / 12

const train = (sites: Record<string, VirtualLoop>) => trainLoops(sites, { 'evaluation.every': 4 })

for (const [title, sites] of Object.entries<Record<string, VirtualLoop>>({
  'a lone loop': { a: validating(dipping) },
  'each loop of a swarm': { a: validating(dipping), b: validating(dipping) },
})) {
  test(`${title} delivers its best model, and needs no warning`, async t => {
    const { said, all } = await train(sites)
    for (const id of Object.keys(sites)) {
      t.deepEqual(said(id, 'overfitting'), [])
      t.like(all(id, 'report')[0], { sites: [{ overfits: true }] })
      t.truthy(all(id, 'report')[0]!.bestModel)
    }
  })
}

test('each loop of a swarm that scores no candidates warns once, before its end', async t => {
  const { said, all } = await train({
    a: validating(dipping, { kept: undefined }),
    b: validating(falling, { kept: undefined }),
  })
  for (const id of 'ab') {
    t.is(said(id, 'overfitting').length, 1)
    t.true(said(id, 'overfitting')[0]!.at < all(id, 'step').at(-1)!.at)
    t.like(all(id, 'report')[0], { bestModel: undefined, sites: [{ overfits: true }] })
  }
})

const rising = (step: number): number => 1 + step / 20

test('loops that only get worse all deliver the model that they began with', async t => {
  const { said, all } = await train({ a: validating(rising), b: validating(rising) })
  t.truthy(all('a', 'report')[0]!.bestModel)
  for (const id of 'ab') {
    t.is(all(id, 'report')[0]!.bestModel, all('a', 'report')[0]!.bestModel)
    const { best } = all(id, 'state').find(({ state }) => state === 'stopping')!
    t.deepEqual(best, { step: 0, isUsed: true, isStart: true })
    t.deepEqual(said(id, 'model-worse'), [])
  }
})

test('a site that withholds its metrics may have gained, so the final model is delivered, with a warning', async t => {
  const { said, all } = await train({ a: validating(rising), b: validating(falling, { shareMetrics: false }) })
  for (const id of 'ab') t.is(all(id, 'report')[0]!.bestModel, undefined)
  t.is(said('a', 'model-worse').length, 1)
})

test('a site whose own loss rises while the joint one falls stays quiet', async t => {
  const { said } = await train({ a: validating(dipping), b: validating(falling) })
  t.deepEqual([said('a', 'overfitting'), said('b', 'overfitting')], [[], []])
})

test('a site that withholds its metrics keeps the finding to itself', async t => {
  const { said, all } = await train({ a: validating(dipping, { kept: undefined, shareMetrics: false }), b: {} })
  t.deepEqual([said('a', 'overfitting').length, said('b', 'overfitting').length], [1, 0])
  t.falsy(all('b', 'report')[0]!.sites[0]!.overfits)
})
