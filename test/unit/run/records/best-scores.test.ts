import test from 'ava'
import type { BestScore, Criterion, ReportedSite } from '../../../../src/core/events/run-report.ts'
import { shareableReport } from '../../../../src/peer/disclosure/disclosure.ts'
import { agreedBest, lossNoise } from '../../../../src/run/records/best-scores.ts'
import { reportTable } from '../../../../src/run/records/report-table.ts'

const MODEL = 'b'.repeat(64)

const site = (best: Partial<BestScore> = {}, row: Partial<ReportedSite> = {}): ReportedSite => ({
  id: 'a',
  name: 'a',
  examples: 100,
  share: 1,
  steps: 100,
  before: { loss: 3, exactMatch: null, count: null, metrics: {} },
  after: null,
  measuredLate: false,
  withheld: false,
  curve: [],
  otherModel: false,
  missing: null,
  best: { model: MODEL, step: 20, loss: 1, finalLoss: 1.5, weight: 1, isOffered: true, ...best },
  ...row,
})

test('the best model is delivered only if every site offers the same one', t => {
  t.is(agreedBest([site(), site({ step: 31 }), site({ loss: null, finalLoss: null })]), MODEL)
  t.is(agreedBest([site(), site({ model: 'c'.repeat(64) })]), undefined)
  t.is(agreedBest([site(), site({ isOffered: false })]), undefined)
  t.is(agreedBest([site(), site({}, { best: undefined })]), undefined)
  t.is(agreedBest([site(), site({}, { otherModel: true })]), undefined)
})

test('it must be clearly better, in the weighted mean of the sites', t => {
  t.is(agreedBest([site({ finalLoss: 1.09 })]), undefined)
  t.is(agreedBest([site({ loss: 0.01, finalLoss: 0.03 })]), undefined)
  t.is(agreedBest([site(), site({ finalLoss: 0.95, weight: 9 })]), undefined)
  t.is(agreedBest([site({ weight: 9 }), site({ finalLoss: 0.95 })]), MODEL)
  t.is(agreedBest([site({ loss: null, finalLoss: null })]), undefined)
})

test('a final model that answers more often correctly stays, whatever its loss', t => {
  const sites = [site({ accuracy: 0.8, finalAccuracy: 0.85 })]
  t.is(agreedBest(sites), undefined)
  t.regex(reportTable({ model: 'f', stoppedAt: null, sites }).notes[0]!, /the final model, which is more accurate/)
  t.is(agreedBest([site({ accuracy: 0.8, finalAccuracy: 0.8 })]), MODEL)
})

test('a report that is passed on names the delivered model, without the losses that a site withholds', t => {
  const report = { model: 'f', bestModel: MODEL, stoppedAt: null, sites: [site({}, { withheld: true })] }
  t.regex(JSON.stringify(reportTable(report)), /1\.000 at step 20.*to 1\.500/)
  const table = JSON.stringify(reportTable(shareableReport(report)))
  t.regex(table, /delivers the model in best/)
  t.notRegex(table, /1\.[05]00/)
})

test('a site is not said to have got worse by a final model that the run does not deliver', t => {
  const sites = [site({}, { after: { loss: 4, exactMatch: null, count: null, metrics: {} } })]
  const report = { model: 'f', stoppedAt: null, sites }
  t.regex(reportTable(report).notes.join(), /a got worse/)
  t.notRegex(reportTable({ ...report, bestModel: MODEL }).notes.join(), /got worse/)
})

test('a model that has gained nothing since the start wins only beyond chance', t => {
  const noise = (tokens: number) => lossNoise({ loss: 0.3, tokens, metrics: {} })
  const start = { isStart: true, loss: 0.01, finalLoss: 0.3 } as const
  t.is(agreedBest([site({ ...start, noise: noise(30) })]), undefined)
  t.is(agreedBest([site({ ...start, noise: noise(3000) })]), MODEL)
  const matching = (count: number) => ({
    before: { loss: 0.01, exactMatch: 1, count, metrics: {} },
    after: { loss: 0.3, exactMatch: 0.5, count, metrics: {} },
  })
  t.is(agreedBest([site({ ...start, noise: noise(30) }, matching(4))]), undefined)
  t.is(agreedBest([site({ ...start, noise: noise(30) }, matching(20))]), MODEL)
  const from = (loss: number) => ({ before: { loss, exactMatch: null, count: null, metrics: {} } })
  t.is(agreedBest([site({ noise: noise(9) }, from(1.1))]), undefined)
  t.is(agreedBest([site({ noise: noise(9) }, from(3))]), MODEL)
})

test("the noise of a loop's loss follows its scale, unless the loop names an accuracy", t => {
  t.is(lossNoise({ loss: 2 ** -10, tokens: 0, count: 4, metrics: {} }), 2 ** -11)
  t.is(lossNoise({ loss: 2 ** -10, tokens: 0, count: 4, metrics: { accuracy: 1 } }), 1)
})

/** A site whose metric has risen from 10 to 89 and ended at `final`, all times `unit`, on 1,000 examples. */
function scoring(final: number, unit = 1, more: Partial<Criterion> = {}): ReportedSite {
  const criterion: Criterion = { name: 'f1', isHigherBetter: true, ...more }
  const score = (f1: number) => ({ loss: null, exactMatch: null, count: 1000, metrics: { f1: f1 * unit } })
  const noise = lossNoise({ ...score(final), loss: Number.NaN, tokens: 0 }, criterion)
  return site(
    { loss: 89 * unit, finalLoss: final * unit, noise },
    { criterion, before: score(10), after: score(final) },
  )
}

test("a metric's unit does not decide whether the best model is delivered", t => {
  for (const unit of [0.01, 1])
    t.deepEqual(
      [82, 88, 95].map(final => agreedBest([scoring(final, unit)])),
      [MODEL, undefined, undefined],
    )
})

test('where the trainer would load its best model, only a better final one stays', t => {
  t.deepEqual(
    [88.9, 89, 89.1].map(final => agreedBest([scoring(final, 1, { isStrict: true })])),
    [MODEL, MODEL, undefined],
  )
})

test('sites with different criteria keep the final model', t => {
  t.is(agreedBest([scoring(50), scoring(50)]), MODEL)
  t.is(agreedBest([scoring(50), scoring(50, 1, { name: 'recall' })]), undefined)
})

test('the report shows a criterion with its name, unit and direction', t => {
  const { titles, rows, notes } = reportTable({ model: 'f', bestModel: MODEL, stoppedAt: null, sites: [scoring(82)] })
  t.deepEqual(titles.slice(-2), ['f1 in best/', 'f1'])
  t.deepEqual(rows[0]!.slice(-2), ['89.000 at step 20', '10.000 -> 82.000'])
  t.false(titles.includes('loss'))
  t.regex(notes[0]!, /^The validation f1 fell from 89.000 in best\/ to 82.000 at the end/)
})
