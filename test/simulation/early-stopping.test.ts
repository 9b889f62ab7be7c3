import test from 'ava'
import { trainSites } from '../support/virtual-sites.ts'

const SITES = { fast: {}, usual: { step: 0.4 }, slow: { step: 1 } }

for (const length of [{ steps: 3000 }, { steps: undefined, time: 3000 }]) {
  test.serial(`early stopping ends unequal sites together, with one model: ${JSON.stringify(length)}`, async t => {
    const optimizer = { kind: 'adamw', learningRate: 0.02 }
    const run = await trainSites(SITES, { ...length, optimizer, evaluation: { every: 25, batches: 4, patience: 4 } })
    t.log(run.accuracy, run.seconds)
    t.true(run.seconds < 1500)
    for (const id of Object.keys(SITES)) {
      t.like(run.result(id), { model: run.result('fast').model, finalMean: true, remedy: null })
      t.true((run.all(id, 'report')[0]!.stoppedAt ?? 1) < 0.5)
      t.true(run.accuracy[id]! > 0.6, 'each site has only about a third of the digits')
    }
  })
}

test.serial('a run that keeps improving is not stopped', async t => {
  const optimizer = { kind: 'adamw', learningRate: 0.002 }
  const run = await trainSites(SITES, { steps: 100, optimizer, evaluation: { every: 20, batches: 4, patience: 2 } })
  t.like(run.all('slow', 'report')[0], { stoppedAt: null, sites: [{ steps: 100 }, { steps: 100 }, { steps: 100 }] })
})
