import test from 'ava'
import { reportTable } from '../../src/run/records/report-table.ts'
import { trainSites } from '../support/virtual-sites.ts'

const WIDE = { model: { kind: 'mlp', hidden: [1024] }, optimizer: { kind: 'adamw', learningRate: 0.01 }, steps: 40 }

for (const averaging of [{ algorithm: 'pairwise' }, { algorithm: 'fragments', every: 'auto' }]) {
  test.serial(
    `under ${averaging.algorithm}, all that wait name the site with the slow uplink, and the remedy`,
    async t => {
      const run = await trainSites({ a: {}, b: {}, c: { uplink: 0.3 } }, { ...WIDE, averaging }, 10, 3)
      const warningAt = (id: string) => run.all(id, 'warning').find(({ reason }) => reason === 'link-limited')!.message
      for (const id of 'abc') {
        t.regex(warningAt(id), /^c's link is much slower than the others\. .*averaging\.algorithm=sparse/)
        t.regex(reportTable(run.all(id, 'report')[0]!).notes[0]!, /^c's link is much slower/)
      }
    },
  )

  test.serial(`under ${averaging.algorithm}, equal links blame no other site`, async t => {
    const run = await trainSites({ a: {}, b: {}, c: {} }, { ...WIDE, averaging }, 10, 0.5)
    for (const id of 'abc') {
      const warnings = run.all(id, 'warning').filter(({ reason }) => reason === 'link-limited')
      t.regex(warnings.map(({ message }) => message).join('\n'), /^The network limits the run.*$/)
    }
  })
}
