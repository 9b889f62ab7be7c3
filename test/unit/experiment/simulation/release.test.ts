import { setImmediate } from 'node:timers/promises'
import test from 'ava'
import { collectGarbage } from '../../../../src/core/machine/collect-garbage.ts'
import { runCell } from '../../../../src/experiment/cells/run-cell.ts'
import { experimentOf, idxFiles } from '../../../support/small-experiments.ts'

const [images, labels] = idxFiles(100, 'train')

for (const algorithm of ['d-psgd', 'all-reduce', 'pairwise', 'fragments', 'local-sgd']) {
  test.serial(`nothing holds the peers of a cell under ${algorithm} once it has ended`, async t => {
    const data = { kind: 'images', images, labels }
    const run = { model: { kind: 'mlp', hidden: [4] }, data, steps: 6, averaging: { algorithm } }
    const [settings] = experimentOf({ peers: 3, run }).treatments[0]!.candidates
    // Every peer reaches this listener through its simulation, and so holds it as long as it holds the data.
    const listener = new WeakRef((): void => {})
    const cell = { seed: 1, samples: 1, timeLimit: 1000 }
    const { status } = await runCell(settings!, cell, { onProgress: listener.deref()! })
    t.is(status, 'finished')
    for (let tries = 0; tries < 20 && listener.deref(); tries++) {
      await setImmediate()
      collectGarbage()
    }
    t.is(listener.deref(), undefined)
  })
}
