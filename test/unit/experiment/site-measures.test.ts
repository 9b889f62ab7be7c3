import test from 'ava'
import type { CellRecord } from '../../../src/experiment/cell-record.ts'
import { clashingMetric } from '../../../src/experiment/report/csv.ts'
import { renderReport, renderSummary } from '../../../src/experiment/report/write-report.ts'
import { LOSS } from '../../../src/experiment/score.ts'
import { experimentOf, runSmall } from '../../support/small-experiments.ts'
import { syntheticCells } from '../../support/synthetic-cells.ts'

const [template] = syntheticCells({ seeds: [1] }) as [CellRecord]

/** A cell whose sites end with these accuracies, which the final mean then replaces by the averaged model's. */
function cell(arm: string, seed: number, averaged: number, sites: readonly number[]): CellRecord {
  const sample = (accuracies: readonly number[], tokens: number) => ({
    ...template.samples[0]!,
    tokens,
    metrics: { accuracy: averaged },
    sites: accuracies.map((accuracy, site) => ({ site, loss: 1, metrics: { accuracy: accuracy + seed / 1000 } })),
  })
  const samples = [sample([0.1, 0.1], 0), sample([averaged, averaged], 10)]
  return { ...template, arm, seed, conditions: {}, samples, beforeFinalMean: sample(sites, 10) }
}

const records = [1, 2].flatMap(seed => [
  cell('momentum', seed, 0.9, [0.8, 0.7]),
  cell('lucky', seed, 0.8, [0.99, 0.65]),
  cell('even', seed, 0.85, [0.78, 0.78]),
])
const specification = {
  ...{ name: 'e', question: 'Why?', text: '', baseline: 'momentum', seeds: [1, 2] },
  arms: ['momentum', 'lucky', 'even'],
}

function rowsOf(csv: string): Record<string, string>[] {
  // Only the names of classes are quoted, and these tests do not read them.
  const lines = csv
    .trim()
    .replaceAll(/"[^"]*"/g, '')
    .split('\n')
  const [titles, ...rows] = lines.map(line => line.split(','))
  return rows.map(row => Object.fromEntries(titles!.map((title, i) => [title, row[i]!])))
}

test('the averaged model, the mean site and the worst site each have their own winner', t => {
  const answerBy = (measure: string) => renderSummary({ specification: { ...specification, measure }, records }).answer
  t.regex(answerBy('accuracy'), /^Momentum has the highest accuracy at/)
  t.regex(answerBy('accuracy of the mean site'), /^Lucky has the highest accuracy of the mean site .*: 7\.0+ points \[/)
  t.regex(
    answerBy('accuracy of the worst site'),
    /^Even has the highest accuracy of the worst site .*: 8\.0+ points \[/,
  )
})

test("every CSV file has the sites' own scores from before the final mean", t => {
  const files = renderReport({ specification, records: records.slice(0, 1) })
  const own = { 'metrics.accuracy': '0.9', 'metrics.accuracy.meanPeer': '0.751', 'metrics.accuracy.worstPeer': '0.701' }
  for (const row of [rowsOf(files.get('records.csv')!).at(-1)!, rowsOf(files.get('summary.csv')!)[0]!])
    for (const [title, value] of Object.entries(own))
      t.is(Number(row[title]).toPrecision(3), Number(value).toPrecision(3), title)
  t.deepEqual(
    rowsOf(files.get('sites.csv')!).flatMap(({ site, sample, phase }) => (site === '0' ? `${sample} ${phase}` : [])),
    ['0 training', '1 before final mean', '1 after final mean'],
  )
})

test('a condition or a metric cannot take the name of a column', t => {
  for (const name of ['loss', 'partition', 'seed', 'idleShareLow', 'metrics.f1'])
    t.throws(() => experimentOf({ conditions: { [name]: { a: {} } } }), { message: /no column of the CSV files has/ })
  const clashAmong = (...names: string[]) => clashingMetric(names.map(name => ({ ...LOSS, name })))?.name
  t.is(clashAmong('error', 'errorCount'), 'errorCount')
  t.is(clashAmong('f1', 'f1.macro'), undefined)
})

test('a figure names the unit of its own cells, where others count something else', t => {
  const holding = (label: string, classes?: Record<string, number>): CellRecord => ({
    ...template,
    conditions: { data: label },
    data: { sites: [{ site: 0, classes }] },
  })
  const files = renderReport({ specification, records: [holding('digits', { 0: 1 }), holding('text')] })
  t.regex(files.get('figures/data-digits-loss-time.svg')!, /nats per image/)
  t.regex(files.get('figures/data-text-loss-time.svg')!, /nats per token/)
})

const digits = {
  peers: 4,
  samples: 2,
  links: { kind: 'lan' },
  run: {
    model: { kind: 'mlp', hidden: [8] },
    data: { kind: 'images', images: 'builtin:digits' },
    optimizer: { kind: 'sgd', momentum: 0, learningRate: 0.2 },
    steps: 20,
  },
}

test('how the data is divided does not change how long a cell with a straggler takes', async t => {
  const { records } = await runSmall({
    ...digits,
    compute: { speeds: { 3: 0.1 }, stragglers: { probability: 0 } },
    arms: [{ name: 'a', run: { averaging: { algorithm: 'pairwise', every: 1 } } }],
    conditions: { data: { iid: {}, even: { run: { data: { partition: 'dirichlet', alpha: 1000 } } } } },
  })
  const [iid, even] = records.map(({ samples }) => samples.at(-1)!)
  t.is(even!.tokens, iid!.tokens)
  t.true(Math.abs(even!.time / iid!.time - 1) < 0.05 && iid!.time < 10, `${iid!.time} and ${even!.time} s`)
})

test('the last sample follows the last averaging round, and has the losses of the batches before it', async t => {
  const { records, read } = await runSmall({
    ...digits,
    measure: 'training loss',
    arms: [{ name: 'a', run: { averaging: { algorithm: 'local-sgd', every: 4 } } }],
  })
  const [first, middle, last] = records[0]!.samples
  t.true(middle!.relativeConsensusDistance > 1e-6 && last!.relativeConsensusDistance < 1e-12)
  t.is(first!.trainingLoss, undefined)
  // The sites' data is alike, so their batches' mean loss lies near those of the models in between.
  t.true(last!.trainingLoss! < middle!.trainingLoss! && Math.abs(last!.trainingLoss! - last!.lossMean) < 0.1)
  t.is(rowsOf(await read('summary.csv'))[0]!.trainingLoss, String(last!.trainingLoss))
  t.is(rowsOf(await read('records.csv')).at(-1)!.trainingLoss, String(last!.trainingLoss))
  t.is(rowsOf(await read('sites.csv')).at(-1)!.trainingLoss, String(last!.sites!.at(-1)!.trainingLoss))
})
