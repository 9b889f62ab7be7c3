import test from 'ava'
import { trainLoops, type VirtualLoop } from '../support/virtual-loops.ts'

const siteWith = (examples: number): VirtualLoop => ({
  wrap: loop => ({
    ...loop,
    plan: { ...loop.plan, examples },
    gradients: true,
    async run(range, onStep, signal) {
      for (let from = range.from; from < Math.min(range.until, loop.plan!.steps!) && !signal.aborted; from++) {
        await range.averageGradient?.(new Float32Array(241))
        await loop.run({ ...range, from, until: from + 1 }, onStep, signal)
      }
    },
  }),
})

for (const algorithm of ['local-sgd', 'all-reduce'])
  test(`the report of ${algorithm} has each site's weight by examples`, async t => {
    const settings = { averaging: { algorithm, every: 5 }, 'sites.weights': 'examples' }
    const run = await trainLoops({ a: siteWith(100), b: siteWith(300) }, settings)
    const weights = run.all('a', 'report')[0]!.sites.map(({ weight }) => weight?.toFixed(2))
    t.deepEqual(weights, ['0.25', '0.75'])
  })
