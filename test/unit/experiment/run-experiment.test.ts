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
  t.regex(await readFile(join(directory, 'specification.yaml'), 'utf8'), /^# Run with set peers=6\nname: library\n/)
})

test('a wrong key or option is named, without a line that its author never saw', async t => {
  await t.throwsAsync(runExperiment({ ...experiment, samples: 0 }), {
    code: 'SPECIFICATION_INVALID',
    message: /^Expected `samples` to be an integer/,
  })
  await t.throwsAsync(runExperiment(experiment, { parallel: 0 }), { code: 'USAGE', message: /`parallel`/ })
})
