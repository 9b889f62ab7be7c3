import { readdirSync, readFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { CellRecord } from '../../../../src/experiment/cell-record.ts'
import { runCell } from '../../../../src/experiment/cells/run-cell.ts'
import type { TestSets } from '../../../../src/experiment/cells/scorer.ts'
import { experimentOf, idxFiles, runSmall } from '../../../support/small-experiments.ts'
import { processFolder, tinyTextFile } from '../../../support/tiny-text.ts'

const [images, labels] = idxFiles(1000, 'train')
const ON_IMAGES = { model: { kind: 'mlp', hidden: [4] }, data: { kind: 'images', images, labels }, steps: 2 }
const small = { samples: 1, peers: 2 }
const arms = [3, 7].map(batch => ({ name: `B${batch}`, run: { batch } }))
const firstLosses = (records: readonly CellRecord[]) => new Set(records.map(({ samples }) => samples[0]!.lossMean))

test('arms with other batches are scored on all held-out images, and the report counts them', async t => {
  const { records, summary, read } = await runSmall({ ...small, run: ON_IMAGES, arms })
  t.is(firstLosses(records).size, 1)
  const { accuracy } = records[0]!.samples[0]!.metrics!
  t.is(accuracy, Math.round(100 * accuracy!) / 100)
  t.like(summary, { scored: '100 validation images' })
  t.deepEqual(summary.warnings, [])
  t.regex(await read('report.html'), /Scored on<\/dt><dd>100 validation images/)
})

test('on text they are scored on the largest set that any of them asks for', async t => {
  const model = { layers: 1, width: 8, heads: 1, context: 4 }
  const run = { model, data: { paths: [tinyTextFile(processFolder())] }, steps: 1, evaluation: { batches: 2 } }
  const { records, summary } = await runSmall({ ...small, run, arms })
  t.is(firstLosses(records).size, 1)
  t.is(summary.scored, '14 validation sequences')
})

test('cells that cannot share their examples are named', async t => {
  const other = { name: 'b', run: { data: { validation: 0.2 } } }
  const { summary } = await runSmall({ ...small, run: ON_IMAGES, arms: [{ name: 'a' }, other] })
  t.regex(summary.warnings.join(), /a and b were not all scored on the same examples/)
})

test('a test set scores the cells, and neither tuning nor training sees it', async t => {
  const tuning = { candidates: [0.01, 0.1].map(learningRate => ({ run: { optimizer: { learningRate } } })) }
  const keys = { ...small, run: ON_IMAGES, tuning }
  const plain = await runSmall(keys)
  const { records, summary, directory, read } = await runSmall({ ...keys, test: idxFiles(31, 'test') })
  t.is(summary.scored, '31 test images')
  t.regex(await read('figures/metric-accuracy-tokens.svg'), /Test accuracy against images/)
  t.deepEqual(records[0]!.tuning, plain.records[0]!.tuning)
  t.deepEqual(records[0]!.data, plain.records[0]!.data)
  t.not(records[0]!.samples[0]!.lossMean, plain.records[0]!.samples[0]!.lossMean)

  const events = readdirSync(join(directory, 'tensorboard')).map(cell => {
    const folder = join(directory, 'tensorboard', cell)
    const file = readFileSync(join(folder, readdirSync(folder)[0]!), 'latin1')
    return `${cell.includes('candidate') ? 'tuning' : 'cell'} ${file.match(/[a-z]+(?=\/accuracy)/g)}`
  })
  t.deepEqual(events.sort(), ['cell test,test', 'tuning validation,validation', 'tuning validation,validation'])
})

test('a kept test set serves only cells with the same test and training data', async t => {
  const testSets: TestSets = new Map()
  const scored = async (test: string[], [images, labels]: string[]) => {
    const run = { ...ON_IMAGES, data: { kind: 'images', images, labels } }
    const [settings] = experimentOf({ ...small, run, test }).treatments[0]!.candidates
    return (await runCell(settings!, { seed: 1, samples: 1, timeLimit: 1000 }, { testSets })).scored
  }
  const [test, training] = [idxFiles(131, 'test'), [images!, labels!]]
  const first = await scored(test, training)
  t.like(first, { examples: 131 })
  for (const path of test) renameSync(path, `${path}.away`)
  t.deepEqual(await scored(test, training), first)
  for (const path of test) renameSync(`${path}.away`, path)
  // These are the first 100 test images.
  t.like(await scored(test, idxFiles(100, 'test')), { examples: 31 })
  t.like(await scored(idxFiles(17, 'other'), training), { examples: 17 })
  t.is(testSets.size, 1)
})
