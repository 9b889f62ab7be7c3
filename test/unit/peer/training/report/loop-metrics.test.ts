import test from 'ava'
import type { Evaluation } from '../../../../../src/compute/trainer/trainer.ts'
import type { ReportedSite } from '../../../../../src/core/events/run-report.ts'
import { shareable } from '../../../../../src/peer/disclosure/disclosure.ts'
import { MeasuringBudget } from '../../../../../src/peer/training/report/measuring-budget.ts'
import { Validation } from '../../../../../src/peer/training/report/validation.ts'
import { reportTable } from '../../../../../src/run/records/report-table.ts'
import { parseSpecification } from '../../../../../src/run/specification/parse.ts'

const site: ReportedSite = {
  ...{ id: 'a', name: 'a', examples: null, share: null, steps: 10, before: null, after: null },
  ...{ curve: [], measuredLate: false, withheld: false, otherModel: false, missing: null },
  logged: { reward: [0.25, 0.75] },
}

test("the report shows a trainer's logged metric, unless validation has measured it", t => {
  const table = (row: ReportedSite) => reportTable({ model: 'a'.repeat(64), stoppedAt: null, sites: [row] })
  t.like(table(site), { titles: ['site', 'training reward'], rows: [['a', '0.250 -> 0.750']] })
  const after = { loss: 1, exactMatch: null, count: null, metrics: { reward: 0.5 } }
  t.false(table({ ...site, after }).titles.includes('training reward'))
})

test('logged metrics stay at a private site, and at one that withholds its numbers', t => {
  t.deepEqual(shareable(site).logged, site.logged)
  t.is(shareable({ ...site, withheld: true }).logged, undefined)
  t.is(shareable({ ...site, privacy: { epsilon: null, delta: null } }).logged, undefined)
})

test('only the listed metrics leave a site, and the list does not', t => {
  const score = { loss: 1, exactMatch: null, count: null, metrics: { f1: 0.5, acme_loss: 2 } }
  const own = { ...site, before: score, after: score, sharedMetrics: ['f1', 'reward'] }
  const sent = shareable({ ...own, logged: { ...site.logged, acme_size: [1, 2] } } as ReportedSite)
  t.deepEqual([sent.after?.metrics, sent.logged, sent.sharedMetrics], [{ f1: 0.5 }, site.logged, undefined])
  t.notRegex(JSON.stringify(sent), /acme/)
})

test('a trainer that validates by itself is asked for no validation during training', async t => {
  const results: (Evaluation | undefined)[] = []
  const plan = { done: 0, computeMs: 0, stepsPerRun: 99, isOwnLoop: true }
  const trainer = { evaluate: async () => ({ step: 0, loss: 1 }), notes: { validatesItself: true } }
  const ports = { trainer, plan, clock: { now: () => 0 }, telemetry: { record() {} } }
  const run = parseSpecification('{steps: 99, evaluation: {every: 1}}')
  const hooks = { onResult: (result?: Evaluation) => results.push(result) }
  const member = { hasText: true, progress: { step: 0 } }
  const budget = new MeasuringBudget(ports as never, run)
  const validation = new Validation({ ...ports, ...hooks, member, budget } as never, run)
  await validation.measure(new AbortController().signal)
  validation.onStep({ step: 1 })
  t.true(await validation.onLoopsOwn({ step: 1, loss: 0.5, metrics: {}, tokens: 0 }))
  t.false(await validation.onLoopsOwn({ step: 2, loss: Number.NaN, metrics: {}, tokens: 0 }))
  t.deepEqual(
    results.map(result => result?.loss),
    [1, 0.5],
  )
})
