import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import type { ExperimentOptions } from '../../../src/experiment/experiment-options.ts'
import { runExperiment } from '../../../src/experiment/run-experiment.ts'
import type { ExperimentFile } from '../../../src/experiment/specification/experiment-schema.ts'
import { folderWith } from '../../support/data-files.ts'

const experiment: ExperimentFile = {
  name: 'library',
  question: 'Which graph mixes faster?',
  seeds: 2,
  peers: 4,
  arms: [
    { name: 'ring', mixing: { topology: 'ring', rounds: 3 } },
    { name: 'hypercube', mixing: { topology: 'hypercube', rounds: 3 } },
  ],
}

test('an object is run with its overrides, and its records come back with all samples', async t => {
  const warnings: string[] = []
  const directory = folderWith({})
  const options: ExperimentOptions = { directory, parallel: 1, onWarning: message => warnings.push(message) }
  const { records, report } = await runExperiment(experiment, { ...options, seeds: 1, set: { peers: 6 } })
  t.deepEqual(
    records.map(({ arm, seed, status, samples }) => [arm, seed, status, samples.length]),
    [
      ['ring', 1, 'finished', 4],
      ['hypercube', 1, 'failed', 0],
    ],
  )
  const failure =
    'hypercube failed in 1 of 1 runs. Seed 1: hypercube needs a number of peers that is a power of two, got 6'
  t.deepEqual(warnings, [failure])
  t.true((await readFile(report, 'utf8')).includes(`<li>${failure}</li>`))
  t.regex(await readFile(join(directory, 'specification.yaml'), 'utf8'), /^set:\n {2}- peers=6$/m)
})

test('a wrong key or option is named, without a line that its author never saw', async t => {
  await t.throwsAsync(runExperiment({ ...experiment, samples: 0 }), {
    code: 'SPECIFICATION_INVALID',
    message: /^Expected `samples` to be an integer/,
  })
  await t.throwsAsync(runExperiment(experiment, { parallel: 0 }), { code: 'USAGE', message: /`parallel`/ })
})

const digits = (averaging: object): ExperimentFile => ({
  name: 'digits',
  question: 'Do the sites agree?',
  seeds: 1,
  samples: 3,
  peers: 6,
  run: {
    model: { kind: 'mlp', hidden: [4] },
    data: { kind: 'images', images: 'builtin:digits' },
    optimizer: { kind: 'sgd' },
    steps: 9,
  },
  compute: { base: 100, spread: 0, stragglers: { probability: 0 } },
  arms: [{ name: 'only', run: { averaging } }],
})

test('every sample of a synchronous arm follows the averaging round of its step', async t => {
  const options = { directory: folderWith({}), parallel: 1 }
  const { records } = await runExperiment(digits({ algorithm: 'd-psgd', topology: 'complete' }), options)
  t.deepEqual(
    records[0]!.samples.map(({ consensusDistance }) => consensusDistance < 1e-9),
    [true, true, true, true],
  )
})

test("an own rule's cell fails if its topology cannot have that many sites", async t => {
  const rule = `export const averager = (components, init) => synchronousAverager(components, init, () => ({
    mix: (group, values) => group.gossip('hypercube', values) }))`
  const folder = folderWith({ 'rule.mjs': `import { synchronousAverager } from 'murmur-mesh'\n${rule}` })
  const options = { directory: join(folder, 'out'), parallel: 1, onWarning: () => {} }
  const { records } = await runExperiment(digits({ module: join(folder, 'rule.mjs'), every: 1 }), options)
  t.like(records[0], { status: 'failed', reason: 'hypercube needs a number of peers that is a power of two, got 6' })
})
