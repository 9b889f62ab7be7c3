import { mkdtemp, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { MurmurError } from '../../../src/core/errors.ts'
import { computeExperiment } from '../../../src/experiment/compute-experiment.ts'
import type { ExperimentProgress } from '../../../src/experiment/recorded-cells.ts'
import { onlyArms, parseExperiment } from '../../../src/experiment/specification/experiment.ts'
import { processFolder, tinyTextFile } from '../../support/tiny-text.ts'

const folder = processFolder()
const text = tinyTextFile(folder)

const EXPERIMENT = `
name: tiny
question: Does averaging help?
baseline: none
margin: 0.5
seeds: 2
samples: 4
peers: 3
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  data: { paths: [${JSON.stringify(text)}], partitions: 3 }
  batch: 4
  steps: 20
  schedule: { kind: constant, warmup: 5 }
  evaluation: { every: 1000, batches: 2 }
tuning: { seed: 9 }
arms:
  - name: none
    run: { averaging: { algorithm: none } }
    candidates: [{ run: { optimizer: { learningRate: 0.01 } } }, { run: { optimizer: { learningRate: 0.00001 } } }]
  - name: gossip
    run: { averaging: { every: 4 } }
    candidates: [{ run: { optimizer: { learningRate: 0.00001 } } }, { run: { optimizer: { learningRate: 0.01 } } }]
`

async function run(
  directory: string,
  init: { experiment?: string; arms?: string[]; signal?: AbortSignal; onProgress?(p: ExperimentProgress): void } = {},
) {
  const experiment = parseExperiment(init.experiment ?? EXPERIMENT, 'tiny.yaml')
  return await computeExperiment(init.arms ? onlyArms(experiment, init.arms) : experiment, {
    directory,
    parallel: 2,
    versions: { murmur: 'test' },
    signal: init.signal ?? new AbortController().signal,
    onProgress: init.onProgress ?? (() => {}),
  })
}

test('tunes with an equal budget, runs every cell, and reports', async t => {
  const directory = await mkdtemp(join(folder, 'whole-'))
  const { records, chosen, report } = await run(directory)
  t.deepEqual(
    chosen.map(({ arm, candidate }) => [arm, candidate]),
    [
      ['none', 0],
      ['gossip', 1],
    ],
  )
  t.deepEqual(records.map(({ arm, seed, status }) => `${arm} ${seed} ${status}`).toSorted(), [
    'gossip 1 finished',
    'gossip 2 finished',
    'none 1 finished',
    'none 2 finished',
  ])
  t.is((await readdir(join(directory, 'cells'))).length, 8)
  t.regex(await readFile(report, 'utf8'), /Does averaging help\?/)
  t.regex(await readFile(report, 'utf8'), /Tuning of none and gossip: run.optimizer.learningRate=0.01 is the largest/)
  t.regex(await readFile(join(directory, 'summary.csv'), 'utf8'), /,run.optimizer.learningRate=0.01\n$/)
  t.like(JSON.parse(await readFile(join(directory, 'cells.json'), 'utf8')).at(-1), {
    tuning: { by: 'loss', chosen: 1 },
  })
  await t.throwsAsync(run(directory, { experiment: `${EXPERIMENT}measure: f1` }), {
    code: 'USAGE',
    message: /needs "f1".*Correct `measure`$/,
  })
  await t.throwsAsync(run(directory, { experiment: `${EXPERIMENT}measure: time to goal` }), {
    code: 'SPECIFICATION_INVALID',
  })
})

/** Without training, so that a cell takes milliseconds. */
const MIXING = `
name: mixing
question: How fast do vectors come together?
baseline: ring
seeds: 4
peers: 12
arms:
  - { name: ring, mixing: { topology: ring, rounds: 5 } }
  - { name: hypercube, mixing: { topology: hypercube, rounds: 5 } }
`

test('an interrupted experiment keeps its finished cells and resumes', async t => {
  const directory = await mkdtemp(join(folder, 'interrupted-'))
  const stop = new AbortController()
  const reason = new MurmurError({ code: 'CANCELLED', message: 'enough' })
  const onProgress = ({ finished }: ExperimentProgress) => {
    if (finished >= 1) stop.abort(reason)
  }
  t.is(await t.throwsAsync(run(directory, { experiment: MIXING, signal: stop.signal, onProgress })), reason)
  const before = await readdir(join(directory, 'cells'))
  t.true(before.length >= 1 && before.length <= 2, `${before.length} records`)
  t.true((await readdir(directory)).includes('report.html'))
  let skipped = 0
  const { records } = await run(directory, {
    experiment: MIXING,
    onProgress: progress => (skipped = progress.skipped),
  })
  t.is(records.length, 8)
  t.is(skipped, before.length)
  t.is((await readdir(join(directory, 'cells'))).length, 8)
})

test('a run of one arm reports the finished cells of the others', async t => {
  const directory = await mkdtemp(join(folder, 'arms-'))
  const first = await run(directory, { experiment: MIXING, arms: ['ring'] })
  t.is(first.records.length, 4)
  const { records, cells } = await run(directory, { experiment: MIXING, arms: ['hypercube'] })
  t.is(records.length, 8)
  t.deepEqual([...new Set(cells.map(({ record }) => record.arm))], ['hypercube', 'ring'])
})

test('reports an arm that cannot run and continues with the others', async t => {
  const experiment = MIXING.replace('seeds: 4', 'seeds: 1')
  const { records } = await run(await mkdtemp(join(folder, 'mixing-')), { experiment })
  const [hypercube, ring] = records.toSorted((a, b) => a.arm.localeCompare(b.arm))
  t.is(ring!.status, 'finished')
  t.is(ring!.samples.length, 6)
  t.true(ring!.samples[5]!.relativeConsensusDistance < 1)
  t.is(hypercube!.status, 'failed')
  t.regex(hypercube!.reason!, /power of two.* 12/)
})

test('an arm whose topology does not fit the number of peers fails', async t => {
  const arms = ['d-psgd, topology: hypercube', 'pairwise, topology: { kind: hypercube }', 'd-psgd, topology: ring']
  const experiment = [
    ...EXPERIMENT.split('\n').slice(0, EXPERIMENT.split('\n').indexOf('tuning: { seed: 9 }')),
    'arms:',
    ...arms.map((averaging, i) => `  - { name: arm ${i}, run: { averaging: { algorithm: ${averaging} } } }`),
  ]
  const { records } = await run(await mkdtemp(join(folder, 'impossible-')), {
    experiment: experiment.join('\n').replace('baseline: none', 'baseline: arm 2').replace('seeds: 2', 'seeds: 1'),
  })
  t.deepEqual(records.map(({ arm, status, reason }) => [arm, status, reason]).toSorted(), [
    ['arm 0', 'failed', 'hypercube needs a number of peers that is a power of two, got 3'],
    ['arm 1', 'failed', 'hypercube needs a number of peers that is a power of two, got 3'],
    ['arm 2', 'finished', undefined],
  ])
})

test('computes the cells again after the training text has changed', async t => {
  const directory = await mkdtemp(join(folder, 'changed-'))
  const own = join(directory, 'own.txt')
  const content = await readFile(text, 'utf8')
  const experiment = EXPERIMENT.replace(text, own)
    .replace('seeds: 2', 'seeds: 1')
    .replace('tuning: { seed: 9 }', '')
    .replaceAll(/\n +candidates: .*/g, '')
  const reused = async (written: string) => {
    await writeFile(own, written)
    let skipped = 0
    await run(directory, { experiment, onProgress: progress => (skipped = progress.skipped) })
    return skipped
  }
  t.is(await reused(content), 0)
  t.is(await reused(content), 2)
  t.is(await reused(content.replaceAll('e', 'a')), 0)
})

test('names a damaged record and does not replace it', async t => {
  const directory = await mkdtemp(join(folder, 'damaged-'))
  await run(directory, { experiment: MIXING })
  const cells = join(directory, 'cells')
  const [first] = await readdir(cells)
  await writeFile(join(cells, first!), '{"format":')
  const error = await t.throwsAsync(run(directory, { experiment: MIXING }), { instanceOf: MurmurError })
  t.is(error.code, 'RECORD_INVALID')
  t.true(error.message.includes(first!))
})

test('throws an error that would make every cell fail', async t => {
  const experiment = EXPERIMENT.replace(text, join(folder, 'nothing.txt'))
  const error = await t.throwsAsync(run(await mkdtemp(join(folder, 'missing-')), { experiment }), {
    instanceOf: MurmurError,
  })
  t.is(error.code, 'CORPUS_MISSING')
})

test('cells that stop at the target have the samples of whole ones up to it, and are not taken for them', async t => {
  const directory = await mkdtemp(join(folder, 'stopping-'))
  const untuned = EXPERIMENT.replaceAll(/^(tuning|margin| +candidates): .*\n/gm, '').replace('seeds: 2', 'seeds: 1')
  const cell = async (keys: string) =>
    (await run(directory, { experiment: untuned + keys, arms: ['none'] })).records[0]!
  const target = (await cell('')).samples[2]!.lossMean
  const whole = await cell(`target: ${target}`)
  const stopped = await cell(`target: ${target}\nstopAtTarget: true`)
  t.is(whole.samples.length, 5)
  t.deepEqual(stopped.samples, whole.samples.slice(0, 3))
  t.deepEqual([stopped.status, stopped.summary.target], ['finished', whole.summary.target])
  const missed = await cell('target: 0.01\nstopAtTarget: true')
  t.deepEqual([missed.status, missed.samples], ['censored', whole.samples])
})

test('relative links take the stated steps for a byte a parameter', async t => {
  const arm = '{ name: none, peers: 2, run: { averaging: { algorithm: all-reduce, codec: float32 } } }'
  const experiment = `${EXPERIMENT.split('tuning:')[0]!.replace('seeds: 2', 'seeds: 1')}arms: [${arm}]
compute: { base: 200, spread: 0, stragglers: { probability: 0 } }
links: { kind: relative, stepsToSendInt8Model: 2, latency: 0 }`
  const { samples } = (await run(await mkdtemp(join(folder, 'relative-')), { experiment })).records[0]!
  // Each of ten steps computes, and then sends four bytes a parameter.
  const ratio = (samples[3]!.time - samples[1]!.time) / (10 * 0.2 * (1 + 4 * 2))
  t.true(ratio > 0.95 && ratio < 1.15, `${ratio}`)
})
