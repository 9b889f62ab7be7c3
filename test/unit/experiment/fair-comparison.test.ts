import { mkdtemp, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { runCell } from '../../../src/experiment/cells/run-cell.ts'
import { partitionOf } from '../../../src/experiment/cells/site-data.ts'
import { computeExperiment } from '../../../src/experiment/compute-experiment.ts'
import { withoutLocalPaths } from '../../../src/experiment/report/local-paths.ts'
import { renderReport, renderSummary } from '../../../src/experiment/report/write-report.ts'
import { LOSS } from '../../../src/experiment/score.ts'
import { type Experiment, parseExperiment } from '../../../src/experiment/specification/experiment.ts'
import { loadExperiment, shippedExperiments } from '../../../src/experiment/specification/load-experiment.ts'
import { chooseCandidate } from '../../../src/experiment/tuning.ts'
import { parseSpecification } from '../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../src/run/specification/resolve-defaults.ts'
import { withoutChoices } from '../../../src/run/specification/unset-keys.ts'
import { syntheticArms, syntheticCells } from '../../support/synthetic-cells.ts'
import { processFolder } from '../../support/tiny-text.ts'

const experimentOf = (keys: object) =>
  parseExperiment(
    JSON.stringify({ name: 'e', question: 'Why?', baseline: 'a', seeds: 1, arms: [{ name: 'a' }], ...keys }),
    'e.yaml',
  )
const runOf = (keys: object) => experimentOf(keys).treatments[0]!.candidates[0]!.run

async function run(experiment: Experiment, directory: string, murmur = 'test') {
  let computed = 0
  const { records } = await computeExperiment(experiment, {
    directory,
    parallel: 1,
    versions: { murmur },
    signal: new AbortController().signal,
    onProgress() {},
    openRunner: () => ({
      async run(settings, cell) {
        computed++
        return { outcome: await runCell(settings, cell), wallSeconds: 0 }
      },
      async close() {},
    }),
  })
  return { records, computed, read: (file: string) => readFile(join(directory, file), 'utf8') }
}

function firstRow(csv: string): Record<string, string> {
  const [titles, values] = csv.split('\n').map(line => line.split(','))
  return Object.fromEntries(titles!.map((title, i) => [title, values![i]!]))
}

test('peers cover the data once, unless the file says otherwise', t => {
  const held = (peers: number, written: object) => {
    const run = runOf({ peers, run: written })
    return `${Array.from({ length: peers }, (_, site) => partitionOf(site, run, peers)).join('')} of ${run.data.partitions}`
  }
  t.is(held(2, {}), '01 of 2')
  t.is(held(6, {}), '012345 of 6')
  t.is(held(4, { stages: 2 }), '0011 of 2')
  t.is(held(4, { model: { experts: 2 } }), '0011 of 2')
  t.is(held(2, { data: { partitions: 4 } }), '01 of 4')
})

test('a report has what each site held, its score before the final mean, and the time to a target accuracy', async t => {
  const experiment = experimentOf({
    measure: 'time to target accuracy',
    target: 0.25,
    peers: 2,
    samples: 4,
    run: {
      model: { kind: 'mlp', hidden: [16] },
      data: { kind: 'images', images: 'builtin:digits', partition: 'classes', classesPerPartition: 5 },
      steps: 59,
      batch: 32,
      schedule: { kind: 'constant' },
      optimizer: { kind: 'adamw', learningRate: 0.02 },
    },
    arms: [
      { name: 'a', run: { averaging: { algorithm: 'local-sgd', every: 5 }, sites: { weights: 'examples' } } },
      { name: 'b', run: { averaging: { algorithm: 'none' }, data: { partitions: 4 }, steps: 4 } },
    ],
  })
  const { records, read } = await run(experiment, await mkdtemp(join(processFolder(), 'sites-')))
  const { samples, beforeFinalMean, data } = records[0]!
  t.deepEqual(
    records.map(({ differentModels }) => differentModels),
    [undefined, 2],
  )
  t.is(data!.sites[0]!.examples! + data!.sites[1]!.examples!, 5400)
  t.is(
    data!.sites
      .flatMap(({ classes }) => Object.keys(classes!))
      .sort()
      .join(''),
    '0123456789',
  )
  t.true(samples.every(({ sites }) => sites!.length === 2))
  const last = samples.at(-1)!
  t.true(beforeFinalMean!.sites!.every(({ loss }) => loss > last.lossOfWorstPeer))
  t.true(Math.abs(beforeFinalMean!.lossMean - last.lossMean) < 1e-5)
  t.like(firstRow(await read('summary.csv')), {
    timeToTarget: String(samples.find(({ metrics }) => metrics!.accuracy! >= 0.25)!.time),
    lossOfWorstPeer: String(beforeFinalMean!.lossOfWorstPeer),
  })
  t.is((await read('sites.csv')).match(/after final mean/g)?.length, 2)
  const page = await read('report.html')
  for (const words of [
    'a reached the target accuracy after',
    'of b held only 2 of 4 partitions',
    'each site’s accuracy',
  ])
    t.true(page.toLowerCase().includes(words), words)
})

test('a rerun with fewer seeds keeps the others, and another version computes again', async t => {
  const experiment = experimentOf({ seeds: 2, peers: 16, mixing: { topology: 'torus', rounds: 2 } })
  const directory = await mkdtemp(join(processFolder(), 'rerun-'))
  const page = await (await run(experiment, directory)).read('report.html')
  t.true(page.includes('0.400 (torus)'))
  const narrower = await run({ ...experiment, seeds: [1], otherSeeds: [2] }, directory)
  t.is(narrower.computed, 0)
  t.is(await narrower.read('report.html'), page)
  t.is((await run(experiment, directory, 'next')).computed, 2)
})

const arms = syntheticArms.slice(0, 3)
const specification = {
  name: 'e',
  question: 'Why?',
  text: '',
  arms: arms.map(({ name }) => name),
  baseline: 'all-reduce',
  seeds: [1],
}
const cells = syntheticCells({ arms, seeds: [1] })

test('a cell without a common model wins neither the answer nor the tuning', t => {
  t.regex(renderSummary({ specification, records: cells }).answer, /^Noloco has the lowest/)
  const records = cells.with(2, { ...cells[2]!, differentModels: 4 })
  const { answer, rows } = renderSummary({ specification, records })
  t.regex(answer, /^All-reduce has .*; not ranked, because the sites ended with different models: noloco/)
  t.true(rows[2]!.includes('not ranked'))
  t.is(chooseCandidate([{}, {}, {}], records, LOSS).chosen, 0)
})

test('only arms that began from different weights get a warning', t => {
  const warnings = (sums: string) =>
    renderSummary({
      specification,
      records: cells.map((cell, i) => ({ ...cell, start: { parameters: 8, checksum: sums[i]! } })),
    }).warnings.join()
  t.is(warnings('aaa'), '')
  t.regex(warnings('aab'), /did not all begin from the same weights/)
})

test('an unequal comparison names no winner', t => {
  const answer = (more: (checksum: string) => object, sums: string) =>
    renderSummary({ specification, records: cells.map((cell, i) => ({ ...cell, ...more(sums[i]!) })) }).answer
  const begun = (checksum: string) => ({ start: { parameters: 8, checksum } })
  const scored = (checksum: string) => ({ scored: { set: 'validation', examples: 8, data: checksum, checksum } })
  for (const more of [begun, scored]) t.regex(answer(more, 'aaa'), /^Noloco has the lowest/)
  t.regex(answer(begun, 'aab'), /^No arm can be ranked, because .* began from different weights/)
  t.regex(answer(scored, 'aab'), /^No arm can be ranked, because .* were scored on different examples/)
})

test('the page holds no local path', t => {
  const records = cells.with(1, {
    ...cells[1]!,
    status: 'failed',
    reason: 'ended (see /home/ann/my results/site-0.log)',
  })
  const text = `# Run with --set base=~/ann/m\ncommand: /home/ann/python /home/ann/t.py\npaths: ["/ann (2)/a b", C:\\Users\\ann\\c]`
  const page = renderReport({ specification: { ...specification, text }, records }).get('report.html')!
  t.notRegex(page, /\bann\b|my results/)
  t.true(page.includes('(see …/site-0.log)') && page.includes('…/python …/t.py'))
  const other = 'https://example.org/a/b, 100 Mb/s, median / max, data/a.txt, ./train.py, "\\n"'
  t.is(withoutLocalPaths(other), other)
  t.is(withoutLocalPaths('Does <b>gossip</b> win? </home/ada/a.txt'), 'Does <b>gossip</b> win? <…/a.txt')
})

test("an algorithm follows its paper in new runs and experiments, and a stored run or a user's choice stays", t => {
  for (const algorithm of ['choco', 'noloco', 'easgd', 'sparta', 'push-sum']) {
    const written = parseSpecification(`averaging: {algorithm: ${algorithm}}`)
    t.like(resolveDefaults(written, { start: {} }).averaging, { aggregation: 'mean' })
    t.like(runOf({ run: { averaging: { algorithm } } }).averaging, { aggregation: 'mean' })
    t.like(runOf({ run: { averaging: { algorithm, aggregation: 'clipping' } } }).averaging, { aggregation: 'clipping' })
  }
  t.throws(
    () => parseSpecification('{averaging: {algorithm: local-sgd, aggregation: krum}, sites: {weights: examples}}'),
    { message: /equal with krum/ },
  )
})

test('a run gets the defaults of `start`', t => {
  const data = { kind: 'images', images: 'builtin:digits', partitions: 8 }
  for (const algorithm of ['pairwise', 'fragments']) {
    const run = { model: { kind: 'mlp' }, data, steps: 100, sites: {}, averaging: { algorithm } }
    const started = withoutChoices(resolveDefaults(parseSpecification(JSON.stringify(run)), { start: {} }))
    t.deepEqual(withoutChoices(runOf({ run })), started)
  }
  t.like(runOf({ run: { averaging: { secure: true } } }).averaging, { algorithm: 'all-reduce', secure: true })
})

test("built-in experiments name no files, and fedavg's gossip has those of a new run", async t => {
  for (const name of await shippedExperiments()) {
    t.notRegex((await loadExperiment(name)).text, /paths:/, name)
  }
  for (const { candidates } of (await loadExperiment('fedavg')).treatments.slice(-2)) {
    const { averaging } = candidates[0]!.run
    const written = parseSpecification(`{sites: {}, averaging: {algorithm: ${averaging.algorithm}}}`)
    t.deepEqual(averaging, resolveDefaults(written, { start: {} }).averaging)
  }
})

test('an edge list for another number of peers is refused when the file is read', t => {
  const topology = { kind: 'edges', edges: [1, 2].map(leaf => [0, leaf]) }
  const runs = ['d-psgd', 'pairwise'].map(algorithm => ({ run: { averaging: { algorithm, topology } } }))
  for (const arm of [...runs, { mixing: { topology } }]) {
    const arms = [{ name: 'a' }, { name: 'b', ...arm }]
    t.notThrows(() => experimentOf({ peers: 3, arms }))
    for (const peers of [2, 4])
      t.throws(() => experimentOf({ peers, arms }), { message: /edges` to be .* is [24], got one of peers 0 to 2$/ })
  }
})
