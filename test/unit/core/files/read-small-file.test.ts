import { truncate } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { readRules } from '../../../../src/compute/data/personal/read-rules.ts'
import { readSmallFile, readSmallFileSync } from '../../../../src/core/files/read-small-file.ts'
import { loadExperiment } from '../../../../src/experiment/specification/load-experiment.ts'
import { readJson } from '../../../../src/pretrained/huggingface/read-json.ts'
import { readRunSpecification, runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { loadSpecification } from '../../../../src/run/specification/load.ts'
import { readSecret } from '../../../../src/tasks/secrets.ts'
import { folderWith } from '../../../support/data-files.ts'

test('a file is read up to its limit, and refused from one byte more', async t => {
  const path = join(folderWith({ 'a.txt': 'whale' }), 'a.txt')
  for (const read of [readSmallFile, readSmallFileSync]) {
    t.is(String(await read(path, 5)), 'whale')
    await t.throwsAsync(async () => await read(path, 4), { code: 'EFBIG' })
  }
})

test('readers of settings refuse a file that is too large to be read whole, by its size', async t => {
  const folder = folderWith({ 'run.yaml': '' })
  const path = join(folder, 'run.yaml')
  // Node refuses to read more than 2 GiB at once, with another error. Most file systems store no byte of this file.
  await truncate(path, 2 ** 31 + 1)
  for (const load of [loadSpecification, loadExperiment])
    await t.throwsAsync(load(path), { code: 'SPECIFICATION_INVALID', message: /run\.yaml:1:1: .* at most \d+ bytes/ })
  for (const read of [
    () => readRunSpecification(runPaths(folder)),
    () => readRules({ replace: true, rules: path }),
    () => readRules({ replace: true, names: path }),
    () => readJson(folder, 'run.yaml'),
    async () => readSecret('KEY', { KEY_FILE: path }),
  ])
    await t.throwsAsync(read, { name: 'MurmurError', message: /it has more than \d+ bytes/ })
})
