import test from 'ava'
import { reportText } from '../../../../../src/cli/results/report-tables.ts'
import type { ReportedSite, Score } from '../../../../../src/core/events/run-report.ts'
import { decodeLayout } from '../../../../../src/peer/ending/keeping/kept-layout.ts'
import { verdictOf } from '../../../../../src/peer/ending/verdict.ts'
import { siteReport } from '../../../../../src/peer/member/site-report.ts'
import { EarlyStopping } from '../../../../../src/peer/progress/early-end.ts'
import { mergeReports, reportEvent } from '../../../../../src/peer/training/report/build-report.ts'
import { KnownRows } from '../../../../../src/peer/training/report/known-rows.ts'
import { MeasuringBudget } from '../../../../../src/peer/training/report/measuring-budget.ts'
import { hashOfModel, type JudgeAnswers, Scorecard } from '../../../../../src/peer/training/report/scorecard.ts'
import { Validation } from '../../../../../src/peer/training/report/validation.ts'
import { parseEvent } from '../../../../../src/run/records/read-events.ts'
import { reportTable } from '../../../../../src/run/records/report-table.ts'
import { parseSpecification } from '../../../../../src/run/specification/parse.ts'
import { reportPage } from '../../../../../src/tasks/report/report-page.ts'

const score = (loss: number, right: number, count: number): Score => ({
  loss,
  exactMatch: right / count,
  count,
  metrics: { tokenAccuracy: 0.92 },
})

const site = (name: string, before: Score | null, after: Score | null): ReportedSite => ({
  ...{ id: name, name, examples: 100, share: 0.5, steps: 10, before, after },
  ...{ curve: [[0, 1]], measuredLate: false, withheld: false, otherModel: false, missing: null },
})

const report = (...sites: ReportedSite[]) => ({ model: 'a'.repeat(64), stoppedAt: null, sites })

test('the table says in words who got worse, and who has too few examples', t => {
  const { titles, rows, notes } = reportTable(
    report(
      site('better', score(3, 0, 40), score(0.2, 23, 40)),
      site('worse', score(1, 30, 40), score(0.9, 20, 40)),
      site('small', score(1, 2, 5), score(2, 2, 5)),
      site('gone', null, null),
    ),
  )
  t.deepEqual(titles, ['site', 'examples', 'share', 'loss', 'exact match', 'token accuracy'])
  t.deepEqual(rows[1], ['worse', '100', '50%', '1.000 -> 0.900', '30/40 (75%) -> 20/40 (50%)', '92% -> 92%'])
  t.deepEqual(notes, [
    'worse got worse: its exact match fell from 30/40 (75%) to 20/40 (50%).',
    'small may have got worse: its loss rose from 1.000 to 2.000.',
    'Too few validation examples at small to tell a small change from chance: use 30 or more.',
    'No final validation results came from gone.',
  ])
})

test('an accuracy is a percentage, unless a loop reports it as one already', t => {
  const scored = (accuracy: number): Score => ({ loss: 1, exactMatch: null, count: 40, metrics: { accuracy } })
  const { rows } = reportTable(report(site('a', scored(0.1), scored(0.975)), site('b', scored(10), scored(97.5))))
  t.deepEqual(
    rows.map(row => row.at(-1)),
    ['10.0% -> 97.5%', '10.000 -> 97.500'],
  )
})

test('long answers get chrF and the share that ends, instead of an exact match near zero', t => {
  const long = (right: number, chrF: number, ended: number): Score => ({
    ...score(1, right, 40),
    generated: 20,
    metrics: { chrF, ended },
  })
  const { titles, rows, notes } = reportTable(report({ ...site('a', long(1, 20, 1), long(0, 55.54, 0.5)), skipped: 7 }))
  t.deepEqual(titles, ['site', 'examples', 'skipped', 'share', 'validated on', 'loss', 'chrF', 'answers that end'])
  t.deepEqual(rows, [['a', '100', '7', '50%', '40', '1.000 -> 1.000', '20.0 -> 55.5', '100% -> 50%']])
  t.regex(notes.join('\n'), /^At a, many answers do not end.*\na generated 20 of its 40 .*\nSkipped examples/)
  t.true(reportTable(report(site('a', long(0, 20, 1), long(30, 95, 1)))).titles.includes('exact match'))
})

test('generation gets what is left of the tenth, ends while the others wait, and is not lost by repeating a command', async t => {
  const measure = async (computeMs: number, earlier?: ReportedSite) => {
    const parameters = Float32Array.of(1)
    const judgeAnswers: JudgeAnswers = async (adapters, { ms }) =>
      adapters.map(([chrF]) => ({ generated: ms, metrics: { chrF: chrF! } }))
    const trainer = {
      judgeAnswers,
      description: { scoresAnswers: true, hasLongAnswers: true },
      save: async () => ({ parameters }),
      evaluate: async () => ({ loss: 1, count: 40, metrics: {} }),
    }
    const reportStore = { report: earlier && { model: hashOfModel(Float32Array.of(2)), sites: [earlier] } }
    const progress = {
      plan: { done: 0, computeMs, stepMs: computeMs, stepsPerRun: 1 },
      ownReport: { told: {}, tell() {} },
      comparison: { concerns: new Map() },
    }
    const [clock, specification] = [{ now: () => 0 }, parseSpecification('')]
    const budget = new MeasuringBudget({ ...progress, trainer, clock } as never, specification)
    const card = new Scorecard(
      {
        ...progress,
        trainer,
        reportStore,
        clock,
        budget,
        transport: { id: 'a' },
        telemetry: { record() {} },
      } as never,
      { progress: { step: 0 }, hasText: true } as never,
      { specification, linger: 60 },
    )
    const { signal } = new AbortController()
    await card.measureBefore(signal)
    parameters[0] = 2
    budget.onStep()
    budget.onFinished()
    await card.measureAfter(signal)
    return card.scores
  }
  const scores = await measure(45_000)
  t.like(scores, { before: { metrics: { chrF: 1 } }, after: { generated: 5000, metrics: { chrF: 2 } } })
  t.is((await measure(1e7)).after!.generated, 30_000)
  t.is((await measure(1000)).after!.generated, 0)
  t.deepEqual((await measure(0, site('a', null, scores.after))).after, scores.after)
})

test('a resumed run scores its final model on as many examples as its starting one', async t => {
  const before = score(3, 0, 500)
  const evaluate = async (_: unknown, { answers }: { answers: number }) => ({ loss: 1, count: answers, metrics: {} })
  const card = new Scorecard(
    {
      trainer: { description: { scoresAnswers: true }, evaluate },
      reportStore: { baseline: { before, curve: [] } },
      plan: {},
      clock: { now: () => 0 },
      telemetry: { record() {} },
      ownReport: { tell() {} },
      comparison: { concerns: new Map() },
    } as never,
    { progress: { step: 100 }, hasText: true } as never,
    { specification: parseSpecification('steps: 200'), resumed: {} } as never,
  )
  await card.measureAfter(new AbortController().signal)
  t.is(card.scores.after?.count, 500)
})

test('only a perfect score is shown as 100%', t => {
  const { rows } = reportTable(report(site('a', score(1, 399, 400), score(1, 400, 400))))
  t.is(rows[0]![4], '399/400 (99%) -> 400/400 (100%)')
})

test('names stay text in the page and in the terminal', t => {
  const strange = report(site('"><img src=x>\u001b[2J', score(1, 1, 2), score(2, 0, 2)))
  t.notRegex(reportPage(strange, undefined), /<img/)
  t.regex(reportPage(strange, undefined), /&lt;img/)
  t.false(reportText(strange).includes('\u001b'))
})

test("a site cannot rewrite another one's results", t => {
  const [good, bad] = [score(1, 9, 9), score(9, 0, 9)]
  const { sites } = mergeReports(
    report(site('a', bad, good), site('b', null, null)),
    report(site('a', bad, bad), site('b', bad, good)),
    'b',
  )
  t.like(sites, [{ after: good }, { after: good }])
})

test('a failed measurement replaces no score of the same model, and inherits none of another', t => {
  const [before, after] = [score(9, 0, 9), score(1, 9, 9)]
  const earlier = report(site('a', before, after))
  const failed = report(site('a', null, null))
  t.like(mergeReports(earlier, failed, 'a').sites, [{ before, after }])
  t.like(mergeReports(earlier, { ...failed, model: 'b'.repeat(64) }, 'a').sites, [{ after: null }])
  t.like(mergeReports(earlier, report({ ...failed.sites[0]!, withheld: true }), 'a').sites, [{ after: null }])
})

test("invalid scores are dropped, and the rest of a site's result stays", t => {
  const result = { model: 'a'.repeat(64), missing: [], scores: site('a', null, score(1e300, 1, 1)) }
  t.like(siteReport.parse({ version: 1, plan: {}, result }).result, { model: result.model, scores: undefined })
})

test('the event of the largest report fits a line of the event log', t => {
  const metrics = Object.fromEntries(Array.from({ length: 8 }, (_, i) => [`${i}`.repeat(32), -Math.PI / 1e20]))
  const long = { ...score(Math.PI, 1, 3), metrics }
  const sites = Array.from({ length: 256 }, (_, i) => site(`${i}`.padEnd(128, 'x'), long, long))
  const line = JSON.stringify({ ...reportEvent(report(...sites)), time: 0, by: 'a' })
  t.true(line.length < 64 * 1024)
  t.like(parseEvent(line), { omitted: 224 })
})

test('early stopping goes by the joint loss, and waits for news from every site', t => {
  const stopping = new EarlyStopping(2)
  const update = (a: [number, number], b: [number, number]) =>
    stopping.update([a, b].map(([step, loss], i) => ({ peer: `${i}`, step, loss, weight: 1 })))
  for (let step = 0; step < 5; step++) t.false(update([step, 1 + step], [step, 20 - 2 * step]))
  for (let step = 5; step < 10; step++) t.false(update([step, 50], [4, 12]))
  t.false(update([10, 6], [5, 12]))
  t.true(update([11, 6], [6, 12]))
})

for (const [cost, times] of [
  [0.1, 9],
  [3, 3],
  [20, 0],
] as const) {
  test(`a run of 99 steps validates ${times} times in between, if that costs ${cost} steps`, async t => {
    let [now, validations] = [0, 0]
    const plan = { done: 0, computeMs: 0, stepsPerRun: 99, isOwnLoop: true }
    const member = { hasText: true, progress: { step: 0 } }
    const evaluate = async () => {
      now += cost
      return { loss: 1 }
    }
    const ports = { trainer: { evaluate }, clock: { now: () => now }, telemetry: { record() {} } }
    const run = parseSpecification('steps: 99')
    const budget = new MeasuringBudget({ ...ports, plan } as never, run)
    const validation = new Validation({ ...ports, member, plan, budget, onResult: () => validations++ } as never, run)
    await validation.measure(new AbortController().signal)
    for (let step = 1; step <= 99; step++) {
      now++
      Object.assign(plan, { done: step / 99, computeMs: step })
      member.progress.step = step
      budget.onStep()
      validation.onStep({ step })
      await validation.idle()
    }
    t.is(validations - 1, times)
  })
}

test('a keeper accepts only a layout whose ranges add up', t => {
  const tensor = { name: 'w', part: 'p', shard: 's', shape: [2, 3], offset: 0, length: 6 }
  const layout = { tensors: [tensor], shards: [{ name: 's', offset: 0, length: 6 }], length: 6 }
  const decoded = (change: object) => decodeLayout(Buffer.from(JSON.stringify({ ...layout, ...change })))
  t.deepEqual(decoded({}), layout)
  for (const change of [{ length: 2 ** 30 }, { shards: [] }, { tensors: [{ ...tensor, shape: [7] }] }])
    t.is(decoded(change), undefined)
})

test('no curve that passes the schema breaks the page', t => {
  const extremes = [-1e30, -5e-324, 0, 5e-324, 1e-9, 1, 1e30]
  for (const first of extremes)
    for (const last of extremes) {
      const page = reportPage(
        report({
          ...site('a', null, null),
          curve: [
            [0, first],
            [2 ** 53 - 1, last],
          ],
        }),
        undefined,
      )
      t.notRegex(page, /NaN|Infinity/)
    }
})

test('a keeper drops a row that only one site vouches for, whoever reports first', t => {
  const of = (...names: string[]) => report(...names.map(name => site(name, null, null)))
  const offers = [
    ['x', of('x', 'z', 'gone')],
    ['z', of('x', 'z', 'gone', 'invented')],
  ] as const
  for (const [first, second] of [offers, offers.toReversed()]) {
    const rows = new KnownRows()
    const { sites } = rows.merge(rows.merge(undefined, first![1], first![0]), second![1], second![0])
    t.deepEqual(
      sites.map(({ id, share }) => [id, share]),
      [
        ['gone', 1 / 3],
        ['x', 1 / 3],
        ['z', 1 / 3],
      ],
    )
  }
})

test('a site that was cut off does not put the others on the list', t => {
  const absent = (...peers: string[]) => peers.map(peer => ({ peer, reason: 'absent' as const }))
  t.deepEqual(
    verdictOf(
      new Map([
        ['x', absent('z')],
        ['y', absent('z')],
        ['z', absent('x', 'y')],
      ]),
    ),
    [{ peer: 'z', reason: 'apart' }],
  )
})
