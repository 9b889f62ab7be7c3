import test from 'ava'
import type { Evaluation } from '../../../../../src/compute/trainer/trainer.ts'
import type { ReportedSite } from '../../../../../src/core/events/run-report.ts'
import { shareable } from '../../../../../src/peer/disclosure/disclosure.ts'
import type { LoopNotes } from '../../../../../src/peer/member/vitals.ts'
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

test("a loop's own validation is recorded once without measuring again, and is an occasion for a candidate", async t => {
  const [results, notes] = [[] as (Evaluation | undefined)[], {} as LoopNotes]
  let candidates = 0
  const plan = { done: 0, computeMs: 0, stepsPerRun: 99, isOwnLoop: true }
  const trainer = { evaluate: async () => ({ step: 0, loss: 1 }), notes }
  const ports = { trainer, plan, clock: { now: () => 0 }, telemetry: { record() {} } }
  const run = parseSpecification('steps: 99')
  const hooks = { onResult: (result?: Evaluation) => results.push(result), onDue: () => void candidates++ }
  const member = { hasText: true, progress: { step: 0 } }
  const budget = new MeasuringBudget(ports as never, run)
  const validation = new Validation({ ...ports, ...hooks, member, budget } as never, run)
  await validation.measure(new AbortController().signal)
  notes.validation = { step: 1, loss: 0.5, metrics: {} }
  for (const step of [2, 3]) {
    validation.onStep({ step })
    await validation.idle()
  }
  t.like(results, [{ loss: 1 }, { step: 1, loss: 0.5 }])
  t.deepEqual([results.length, candidates], [2, 1])
})
